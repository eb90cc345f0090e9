import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TaskBalancing } from '../../discovery/types.ts';
import { type BackendRecord, ServiceTable } from './service-table.ts';
import { Steering } from './steering.ts';

const virtualIp = '10.0.0.2';
const sticky = { prefer: '', place: '', isSticky: true };
const near = (place: string, isSticky = false) => ({ prefer: 'node.labels.zone', place, isSticky });
const inZone = (zone: string) => ({ property: () => zone, satisfies: () => true });

/** The task in slot `slot` has the address 10.0.`life`.`slot`. */
function put(
  table: ServiceTable,
  slot: number,
  balancing?: TaskBalancing,
  more: Partial<BackendRecord> = {},
  life = 1,
): void {
  const address = `10.0.${life}.${slot}`;
  const record = { virtualIp, serviceName: 'web', name: `web.${slot}.task${life}`, address, ports: [], balancing };
  table.setPeer('net', address, address);
  table.set('net', address, { ...record, isDisabled: false, returnsToEntrance: false, ...more }, 0);
}
function tableOf(...tasks: (TaskBalancing | undefined)[]): ServiceTable {
  const table = new ServiceTable();
  for (const [index, balancing] of tasks.entries()) put(table, index + 1, balancing);
  return table;
}
const steer = (steering: Steering, table: ServiceTable, zone = ''): readonly string[] =>
  steering.steer([[table.virtualServices('net'), table.steered('net')]], inZone(zone)).get(virtualIp) ?? [];
const ofClients = (table: ServiceTable): string[] =>
  Array.from({ length: 1000 }, (_, client) => steer(new Steering(`client${client}`), table).join());

test('near tasks get all connections while one is healthy', () => {
  const table = tableOf(near('a'), near('a'), near('b'), near(''), undefined);
  const steering = new Steering('client');
  assert.deepEqual(steer(steering, table, 'a'), ['10.0.1.1', '10.0.1.2']);
  assert.equal(steer(steering, table, 'c').length, 5);
  assert.equal(steer(steering, table, '').length, 5, 'nodes without the label are not near each other');
  put(table, 3, near('b'), { isDisabled: true });
  assert.equal(steer(steering, table, 'b').length, 4);
});

test('sticky clients are spread evenly, and only those of a new slot move', () => {
  for (const choose of [ofClients, (table: ServiceTable) => steer(new Steering(undefined), table)]) {
    const table = tableOf(sticky, sticky, sticky, sticky);
    const before = choose(table);
    const shares = [...Map.groupBy(before, (address) => address).values()].map(({ length }) => length);
    assert.ok(shares.length === 4 && shares.every((share) => share > 200 && share < 310), shares.join());
    put(table, 5, sticky);
    const moved = choose(table).filter((address, index) => address !== before[index]);
    assert.deepEqual([...new Set(moved)], ['10.0.1.5']);
    assert.ok(moved.length > 150 && moved.length < 260, `${moved.length}`);
  }
});

test("a task's replacement takes over its clients", () => {
  const table = tableOf(sticky, sticky, sticky);
  const before = ofClients(table);
  table.delete('net', '10.0.1.2', undefined, 0);
  put(table, 2, sticky, {}, 7);
  assert.deepEqual(
    ofClients(table),
    before.map((address) => address.replace('10.0.1.2', '10.0.7.2')),
  );
});

test('a sticky client stays in its zone', () => {
  const table = tableOf(near('a', true), near('a', true), near('b', true));
  assert.deepEqual([...new Set(steer(new Steering(undefined), table, 'a'))].sort(), ['10.0.1.1', '10.0.1.2']);
});

test("a client waits ten seconds for its task's restarted daemon, but not for an unreachable node", () => {
  for (const [until, isKept] of [
    [60_000, true],
    [Number.POSITIVE_INFINITY, false],
  ] as const) {
    const table = tableOf(sticky, sticky, sticky);
    const steering = new Steering('client');
    const [own = ''] = steer(steering, table);
    table.lose('net', own, until, 0);
    assert.equal(steer(steering, table).includes(own), isKept);
    assert.deepEqual(table.expire(10_000), isKept ? ['net'] : []);
    assert.equal(steer(steering, table).includes(own), false);
  }
});

test('a restarted daemon keeps the choices of the earlier one while the records arrive', () => {
  const [own = ''] = steer(new Steering('client'), tableOf(sticky, sticky, sticky));
  const table = new ServiceTable();
  const all = ['10.0.1.1', '10.0.1.2', '10.0.1.3'];
  table.adopt('net', virtualIp, all, { until: 60_000, now: 0, returning: new Map() });
  const steering = new Steering('client', new Map([[virtualIp, [own]]]));
  assert.deepEqual(steer(steering, table), [own]);
  for (const address of [...all.filter((each) => each !== own), own]) {
    put(table, Number(address.at(-1)), sticky);
    table.deletePeer('net', address);
    assert.deepEqual(steer(steering, table), [own], 'before the peer record');
    table.setPeer('net', address, address);
    assert.deepEqual(steer(steering, table), [own]);
  }
});

test('one task with a scope limits a port, unless its node is unreachable', () => {
  const scope = { addresses: ['127.0.0.1/32'], nodes: [] };
  const port = { protocol: 'tcp', publishedPort: 80 } as const;
  const table = new ServiceTable();
  put(table, 1, undefined, { ports: [port] });
  put(table, 2, undefined, { ports: [{ ...port, scope }] });
  assert.deepEqual([...table.scopes('net')], [['tcp-80', [scope]]]);
  table.lose('net', '10.0.1.2', 60_000, 0);
  assert.equal(table.scopes('net').size, 1);
  table.lose('net', '10.0.1.2', Number.POSITIVE_INFINITY, 0);
  put(table, 1, undefined, { ports: [port], isDisabled: true });
  assert.equal(table.scopes('net').size, 0);
  assert.deepEqual(
    [...table.publishedPorts('net')],
    [['tcp-80', []]],
    'a public port must never lead to the limited task',
  );
});
