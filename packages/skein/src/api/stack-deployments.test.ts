import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { stackLabel } from '../base/policy/index.ts';
import { ServiceSpecSchema } from '../base/swarmkit/gen/specs_pb.js';
import { deploymentOf, StackDeployments } from './stack-deployments.ts';

/** @returns a client with a connection of its own. */
function connect(
  deployments: StackDeployments,
  headers: Record<string, string> = { 'user-agent': 'Docker-Client/29' },
) {
  const connection = {};
  const send = (method: string, path: string, query = {}) =>
    deployments.follow({ method, path, query: new URLSearchParams(query), headers }, connection);
  return {
    list: (kind: string, stack: string) =>
      send('GET', `/${kind}`, { filters: JSON.stringify({ label: { [`${stackLabel}=${stack}`]: true } }) }),
    inspect: () => send('GET', '/services/id'),
    write: (stack: string, path = '/services/create') =>
      deploymentOf(
        { headers: send('POST', path) },
        create(ServiceSpecSchema, { annotations: { labels: { [stackLabel]: stack } } }),
      ),
  };
}

test('the writes after a listing of networks are one deployment, whatever other clients do meanwhile', () => {
  const deployments = new StackDeployments();
  const [client, other] = [connect(deployments), connect(deployments)];
  client.list('networks', 'shop');
  const id = client.write('shop');
  assert.ok(id);
  other.list('services', 'shop');
  other.list('networks', 'blog');
  other.inspect();
  connect(deployments, { 'user-agent': 'a dashboard' }).list('networks', 'shop');
  // A proxy may open a connection for each request.
  assert.deepEqual([client.write('shop', '/services/id/update'), connect(deployments).write('shop')], [id, id]);
  client.list('networks', 'shop');
  assert.notEqual(client.write('shop') ?? id, id);
});

test('service update, another program and a header of the client belong to no deployment', () => {
  const deployments = new StackDeployments();
  connect(deployments).list('networks', 'shop');
  const update = connect(deployments);
  update.inspect();
  assert.equal(update.write('shop', '/services/id/update'), undefined);
  assert.equal(connect(deployments, { 'skein-deployments': 'shop=own' }).write('shop'), undefined);
});
