import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { NetworkSchema, NodeSchema, ServiceSchema } from '../../base/swarmkit/gen/objects_pb.js';
import type { Control } from '../../swarm/manager/control/types.ts';
import { clusterFacts } from './cluster.ts';

function factsOf(tables: Readonly<Record<string, readonly unknown[]>>) {
  const store = {
    view: <T>(read: (tx: unknown) => T) =>
      read({ list: (kind: string) => tables[kind] ?? [], rows: () => [], findByName: () => undefined }),
  };
  return clusterFacts({ store } as unknown as Control);
}

/** @returns how many addresses a network has, and how many are used, if services have these virtual IPs. */
function usageOf(range: string, ...virtualIps: string[]) {
  const configs = [{ subnet: '10.0.1.0/24', range, gateway: '10.0.1.1' }];
  const network = create(NetworkSchema, { id: 'n', driverState: { name: 'overlay' }, ipam: { configs } });
  const services = virtualIps.map((addr) =>
    create(ServiceSchema, { endpoint: { virtualIps: [{ networkId: 'n', addr }] } }),
  );
  const [facts] = factsOf({ network: [network], service: services }).networks;
  return [facts?.addresses, facts?.used];
}

test('a network has only the addresses of its --ip-range', () => {
  const virtualIps = ['10.0.1.2/24', '10.0.1.17/24'];
  assert.deepEqual(usageOf('', ...virtualIps), [253, 2]);
  assert.deepEqual(usageOf('10.0.1.16/28', ...virtualIps), [16, 1]);
  assert.deepEqual(usageOf('10.0.1.0/28', ...virtualIps), [14, 1]);
});

test('a limited port names the nodes that satisfy its constraints', () => {
  const scope = { nodes: ['node.id==b'], addresses: ['10.0.0.0/8'] };
  const service = create(ServiceSchema, { endpoint: { scopedPorts: [{ publishedPort: 443, scope }] } });
  const [facts] = factsOf({ service: [service], node: ['a', 'b'].map((id) => create(NodeSchema, { id })) }).services;
  const expected = { port: '443/tcp', addresses: scope.addresses, constraints: scope.nodes, nodeIds: ['b'] };
  assert.deepEqual(facts?.scopedPorts, [expected]);
});
