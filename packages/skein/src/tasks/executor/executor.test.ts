import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../base/index.ts';
import type { ClusterNetwork } from '../../net/cluster/index.ts';
import type { ContainerNetwork } from '../../net/sandbox/index.ts';
import type { ContainerRuntime } from '../../runtime/container/types.ts';
import { Attachments } from './attachments.ts';
import { ContainerExecutor } from './executor.ts';

test('a node advertises each log driver that its containers can use', async () => {
  const executor = new ContainerExecutor({
    nodeId: 'node',
    hostname: 'host',
    engineVersion: '1',
    engineLabels: () => ({}),
    morePlugins: () => [],
    genericResources: [],
    runtime: { images: {}, volumes: { pluginStates: async () => [] } } as unknown as ContainerRuntime,
    downloadImage: async () => {},
    network: {} as ContainerNetwork,
    cluster: {} as ClusterNetwork,
    attachments: new Attachments(silentLogger()),
    tlsInfo: () => undefined,
    logger: silentLogger(),
  });
  const { engine } = await executor.describe();
  const names = engine?.plugins.filter(({ type }) => type === 'Log').map(({ name }) => name) ?? [];
  assert.deepEqual(names, ['fluentd', 'gelf', 'journald', 'json-file', 'local', 'syslog']);
});
