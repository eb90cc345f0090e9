import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestCluster } from '../../swarm/manager/testing/cluster.ts';
import { FakeEngine } from '../testing/fake-engine.ts';

test('the API accepts a label without an effect, and warns of it', async () => {
  await using cluster = new TestCluster();
  await using engine = await FakeEngine.start();
  await engine.request('POST', '/swarm/init', {});
  engine.swarm.control = () => cluster.control;
  engine.standalone.create = async () => 'id';
  const post = async (path: string, body: object) => JSON.parse((await engine.request('POST', path, body)).text);
  const Labels = { 'skein.ssh': 'x' };
  const warning = (owner: string): string => `label "skein.ssh" has no effect on ${owner}: set it on a node`;

  const spec = { Name: 'db', Labels, TaskTemplate: { ContainerSpec: { Image: 'db' } } };
  assert.deepEqual((await post('/services/create', spec)).Warnings, [`WARNING: ${warning('service db')}`]);
  const version = cluster.control.findService('db').meta?.version?.index;
  assert.deepEqual(await post(`/services/db/update?version=${version}`, spec), {
    Warnings: [`WARNING: ${warning('service db')}`],
  });
  const network = await post('/networks/create', { Name: 'back', Driver: 'overlay', Labels });
  assert.equal(network.Warning, `${warning('network back')}.`);
  const container = await post('/containers/create?name=one', { Image: 'ubuntu', Cmd: ['true'], Labels });
  assert.deepEqual(container.Warnings, [warning('container one')]);
});
