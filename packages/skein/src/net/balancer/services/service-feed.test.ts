import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NetworkDB, TableChange } from '@skein/gossip';
import { silentLogger } from '../../../base/index.ts';
import { EarlyCallers } from '../../discovery/early-callers.ts';
import type { PublishedEndpoint } from '../../discovery/types.ts';
import { ServiceFeed } from './service-feed.ts';
import { ServiceTable } from './service-table.ts';

/** @returns a gossip with one host and one network. */
function loneGossip(): NetworkDB {
  const entries = new Map<string, Uint8Array>();
  const watchers = new Map<string, (change: TableChange) => void>();
  const db: Partial<NetworkDB> = {
    watch: (table, _network, take) => {
      watchers.set(table ?? '', take);
      return () => {};
    },
    deletedEntries: function* () {},
    getEntry: (table, _network, key) => entries.get(table + key),
    createEntry: (table, networkId, key, value) => {
      entries.set(table + key, value);
      watchers.get(table)?.({ type: 'create', networkId, key, value } as TableChange);
    },
    deleteEntry: (table, networkId, key) => {
      watchers.get(table)?.({ type: 'delete', networkId, key, value: entries.get(table + key) } as TableChange);
      entries.delete(table + key);
    },
  };
  return db as NetworkDB;
}

const task: PublishedEndpoint = {
  id: 'endpoint',
  networkId: 'net',
  name: 'app.1.new',
  serviceName: 'app',
  serviceId: 'app',
  virtualIp: '10.0.0.2',
  endpointIp: '10.0.0.11',
  ingressPorts: [],
  aliases: [],
  taskAliases: [],
  servesEarly: true,
  showsVirtualIp: true,
};

test('a task that is about to start is seen under its virtual IP, and gets no traffic', () => {
  const [db, services, callers] = [loneGossip(), new ServiceTable(), new EarlyCallers(silentLogger())];
  using feed = new ServiceFeed({ services, lostGraceMs: 0, noteTask() {}, noteEnd() {}, changed() {} });
  feed.follow(db, 0);
  services.setPeer('net', task.id, task.endpointIp);
  callers.set(db, 'container', [task]);
  assert.deepEqual([...services.callers('net')], [['10.0.0.11', '10.0.0.2']]);
  assert.deepEqual(services.virtualServices('net').get('10.0.0.2'), []);
  callers.set(db, 'container', []);
  assert.deepEqual([...services.callers('net')], []);
});
