/** For tests: stores as 0.5.0 leaves them, and random changes of Skein's own tables. */
import { create } from '@bufbuild/protobuf';
import * as objects from '../../base/swarmkit/gen/objects_pb.js';
import { type PackedTable, packedTables } from './packed.ts';
import type { ReadTransaction, Rows, Store } from './types.ts';

const time = '2027-01-01T00:00:00.000Z';

/** Different numbers give different rows. */
export const sampleRows: { readonly [T in PackedTable]: (n: number) => Rows[T] } = {
  claim: (n) => create(objects.VolumeClaimSchema, { volume: `volume-${n}`, nodeId: 'n1', slot: BigInt(n) }),
  writer: (n) => create(objects.DataWriterSchema, { service: `service-${n}`, isAlone: true }),
  grant: (n) => create(objects.GrantSchema, { name: `user-${n}`, stacks: ['shop'] }),
  revocations: (n) => create(objects.RevocationsSchema, { names: [`user-${n}`, 'bob'], keys: ['key'] }),
  move: (n) => create(objects.VolumeMoveSchema, { id: `move-${n}` }),
  drain: (n) => create(objects.NodeDrainSchema, { id: `drain-${n}`, nodeId: 'n1' }),
  rebalancing: (n) => create(objects.RebalanceQueueSchema, { begunMs: n }),
  dataPathChange: (n) => create(objects.DataPathChangeSchema, { id: `change-${n}` }),
  restore: (n) => create(objects.RestoreSchema, { awaitedNode: `n${n}`, forgottenNodes: { a: 'b', c: 'd' } }),
  certificate: (n) => create(objects.NameRecordSchema, { name: `site-${n}.test`, key: 'key' }),
  acmeAccount: (n) => ({ key: `key-${n}` }),
  event: (n) => ({
    ...{ Time: time, Last: time, Count: 1, Kind: 'task-failed', Level: 'warn' },
    ...{ Text: `event-${n}`, Detail: '', Who: '', Services: [], Nodes: [], Stack: '' },
  }),
  webhook: (n) => ({ address: `https://hook.test/${n}`, failure: '' }),
  alarms: (n) => ({ letters: [n] }),
};

const lists: readonly PackedTable[] = ['claim', 'writer', 'grant', 'move', 'certificate', 'event'];
const unordered: readonly PackedTable[] = ['certificate'];

export type AllRows = Map<PackedTable, readonly Rows[PackedTable][]>;

const inOrder = (table: PackedTable, rows: readonly Rows[PackedTable][]) =>
  unordered.includes(table) ? rows.toSorted((a, b) => JSON.stringify(a).localeCompare(JSON.stringify(b))) : rows;

export const allRows = (tx: ReadTransaction): AllRows =>
  new Map(packedTables.map((table) => [table, inOrder(table, tx.rows(table))]));

/** Gives an empty store a cluster, two nodes, and `count` rows in each list. */
export function fillAsBefore(store: Store, count: number): void {
  store.update((tx) => {
    tx.create('cluster', create(objects.ClusterSchema, { id: 'c', spec: { annotations: { name: 'default' } } }));
    for (const id of ['n0', 'n1']) tx.create('node', create(objects.NodeSchema, { id }));
    for (const table of packedTables)
      tx.setRows(
        table,
        Array.from({ length: lists.includes(table) ? count : 1 }, (_, n) => sampleRows[table](n)),
      );
  });
}

export interface RowChange {
  readonly table: PackedTable;
  readonly at: number;
  readonly removed: number;
  readonly added: number;
}

let next = 10_000;

/** @returns all rows as they should be afterwards. */
export function changeRows(store: Store, { table, at, removed, added }: RowChange): AllRows {
  return store.update((tx) => {
    const before = tx.rows(table);
    const fresh = Array.from({ length: added }, () => sampleRows[table](next++));
    const rows = lists.includes(table)
      ? before.toSpliced(at % (before.length + 1), removed, ...fresh)
      : fresh.slice(0, 1);
    const expected = allRows(tx).set(table, inOrder(table, rows));
    const clusters = tx.list('cluster');
    tx.setRows(table, rows);
    for (const cluster of at % 3 === 0 ? clusters : []) tx.update('cluster', { ...cluster, subnetSize: at });
    return expected;
  });
}
