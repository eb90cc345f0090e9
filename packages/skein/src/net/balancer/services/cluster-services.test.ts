import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import type { NetworkDB, TableChange } from '@skein/gossip';
import { partOf } from '../../../base/testing.ts';
import { EndpointRecordSchema } from '../../discovery/gen/agent_pb.js';
import { encodeRecord, endpointTable } from '../../discovery/records.ts';
import { ClusterServices } from './cluster-services.ts';

const address = '10.0.0.11';

/** @returns a function that publishes a task at `address`, loses its host, and returns the addresses that are reset. */
function listAsEnded(services: ClusterServices, id = 'ended'): (name: string) => string[] {
  const watchers = new Map<string | undefined, (change: TableChange) => void>();
  const watch: NetworkDB['watch'] = (table, _network, take) => {
    watchers.set(table, take);
    return () => {};
  };
  services.joinCluster(partOf<NetworkDB>({ watch, deletedEntries: function* () {} }));
  services.setServices({ services: [], endedTasks: new Map([[`net ${address}`, id]]) });
  return (name) => {
    const record = create(EndpointRecordSchema, { name, serviceId: 'db', virtualIp: '10.0.0.2', endpointIp: address });
    const entry = { table: endpointTable, networkId: 'net', key: name, value: encodeRecord(record), owner: name };
    watchers.get(endpointTable)?.({ ...entry, type: 'create' });
    assert.deepEqual([...services.takeDead('net')], []);
    watchers.get(endpointTable)?.({ ...entry, type: 'delete', reason: 'unreachable' });
    return [...services.takeDead('net')];
  };
}

test('the connections to an ended task are reset once the gossip has lost its host, too', () => {
  // A leader of 0.5.0 lists no ID.
  for (const id of ['ended', '']) {
    using services = new ClusterServices(60_000, () => {});
    assert.deepEqual(listAsEnded(services, id)('db.1.ended'), [address]);
  }
});

test('the connections to a later task with the same address stay', () => {
  using services = new ClusterServices(60_000, () => {});
  const lose = listAsEnded(services);
  lose('db.1.ended');
  assert.deepEqual(lose('db.1.running'), []);
});
