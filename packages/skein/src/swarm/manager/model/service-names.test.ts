import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serviceSpec, TestCluster } from '../testing/cluster.ts';
import { sharedNameWarnings } from './service-names.ts';

test('a name that would mean services of two stacks gets one warning, when it is added', async () => {
  await using cluster = new TestCluster();
  const [shared, other] = [cluster.createNetwork('shared'), cluster.createNetwork('other')];
  const specOf = (name: string, network: string, alias: string) =>
    serviceSpec(name, {
      networks: [network],
      change: ({ annotations, task }) => {
        Object.assign(annotations?.labels ?? {}, { 'com.docker.stack.namespace': name.split('_')[0] });
        task?.networks[0]?.aliases.push(alias);
      },
    });
  cluster.control.createService(specOf('blog_db', shared, 'db'));
  const warnings = (spec = specOf('shop_db', shared, 'DB'), before?: typeof spec) =>
    cluster.store.view((tx) => sharedNameWarnings(tx, spec, before));
  assert.match(warnings().join(), /^"db" means both shop_db and blog_db on the network shared: /);
  assert.equal(warnings(specOf('shop_db', shared, 'blog_db'), specOf('shop_db', shared, 'x')).length, 1);
  assert.deepEqual(
    [
      warnings(specOf('shop_db', other, 'db')),
      warnings(specOf('blog_replica', shared, 'db')),
      warnings(undefined, specOf('shop_db', shared, 'db')),
    ],
    [[], [], []],
  );
});
