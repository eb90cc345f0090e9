import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type BackendRecord, ServiceTable } from './service-table.ts';

const network = 'n';
const record = (address: string, changes: Partial<BackendRecord> = {}): BackendRecord => ({
  virtualIp: '10.0.0.2',
  serviceName: 'web',
  address,
  ports: [{ protocol: 'tcp', publishedPort: 80 }],
  isDisabled: false,
  returnsToEntrance: false,
  ...changes,
});

test('a virtual IP without tasks is refused for a while, unless a task gets its address', () => {
  const table = new ServiceTable();
  table.set(network, 'a', record('10.0.0.5'), 0);
  table.delete(network, 'a', undefined, 0);
  assert.deepEqual([...table.virtualServices(network)], [['10.0.0.2', []]]);
  assert.deepEqual([...table.publishedPorts(network)], [], 'a published port disappears with its last task');
  table.set(network, 'b', record('10.0.0.2', { virtualIp: '' }), 1);
  assert.deepEqual([...table.virtualServices(network)], []);
  table.delete(network, 'b', undefined, 2);
  table.expire(600_000);
  assert.deepEqual([...table.virtualServices(network)], []);
});

test('a virtual IP is also refused if the owner of its last task was lost', () => {
  const table = new ServiceTable();
  table.set(network, 'a', record('10.0.0.5'), 0);
  table.lose(network, 'a', 60_000, 1);
  table.set(network, 'b', record('10.0.0.5', { virtualIp: '10.0.0.3' }), 2);
  table.setPeer(network, 'b', '10.0.0.5');
  const services = [...table.virtualServices(network)].sort();
  assert.deepEqual(services, [
    ['10.0.0.2', []],
    ['10.0.0.3', ['10.0.0.5']],
  ]);
});

test('a task that is not ready gets no flow beside one that is, even if the daemon of both restarts', () => {
  const table = new ServiceTable();
  const backends = () => [table.virtualServices(network).get('10.0.0.2'), table.publishedPorts(network).get('tcp-80')];
  const put = (id: string, address: string, changes: Partial<BackendRecord> = {}): void => {
    table.set(network, id, record(address, changes), 0);
    table.setPeer(network, id, address);
  };
  put('new', '10.0.0.6', { warmsUp: true });
  assert.deepEqual(backends(), [[], []]);
  put('late', '10.0.0.7', { isLastResort: true });
  assert.deepEqual(backends(), [['10.0.0.7'], ['10.0.0.7']]);
  put('old', '10.0.0.5');
  assert.deepEqual(backends(), [['10.0.0.5'], ['10.0.0.5']]);
  table.loseAll(60_000, 1);
  assert.deepEqual(backends(), [['10.0.0.5'], ['10.0.0.5']]);
});

test('a starting task gets flows only while no other task can take them', () => {
  const table = new ServiceTable();
  const backends = () => table.virtualServices(network).get('10.0.0.2');
  table.set(network, 'starting a', record('10.0.0.5', { isStarting: true }), 0);
  assert.deepEqual(backends(), []);
  table.setPeer(network, 'a', '10.0.0.5');
  assert.deepEqual(backends(), ['10.0.0.5']);
  table.set(network, 'b', record('10.0.0.6'), 0);
  table.setPeer(network, 'b', '10.0.0.6');
  assert.deepEqual(backends(), ['10.0.0.6']);
  table.lose(network, 'b', 60_000, 1);
  table.set(network, 'starting b', record('10.0.0.6', { isStarting: true }), 2);
  assert.deepEqual(backends(), ['10.0.0.6'], 'a task that was healthy comes first');
  table.expire(60_000);
  assert.deepEqual(backends(), ['10.0.0.5', '10.0.0.6']);
});

test('a task without a peer record gets no flows', () => {
  const table = new ServiceTable();
  table.set(network, 'a', record('10.0.0.5'), 0);
  table.setPeer(network, 'a', '10.0.0.5');
  table.losePeer(network, 'a', 60_000);
  assert.deepEqual([...table.virtualServices(network)], [['10.0.0.2', ['10.0.0.5']]]);
  assert.deepEqual(table.expire(60_000), [network]);
  assert.deepEqual([...table.virtualServices(network)], [['10.0.0.2', []]]);
});

test('a task of an earlier daemon keeps its flows if its record arrives before its peer record', () => {
  const table = new ServiceTable();
  const adoption = { until: 60_000, returning: new Map() };
  table.adopt(network, '10.0.0.2', ['10.0.0.5'], adoption);
  table.adopt('ingress', 'tcp-80', ['10.0.0.5'], adoption);
  for (const each of [network, 'ingress']) table.set(each, 'a', record('10.0.0.5'), 0);
  assert.deepEqual([...table.virtualServices(network)], [['10.0.0.2', ['10.0.0.5']]]);
  assert.deepEqual([...table.publishedPorts('ingress')], [['tcp-80', ['10.0.0.5']]]);
  table.set(network, 'a', record('10.0.0.5', { isDisabled: true }), 1);
  assert.deepEqual([...table.virtualServices(network)], [['10.0.0.2', []]]);
});

test('a task adopted from an earlier daemon disappears with its record', () => {
  for (const order of ['before', 'after', 'instead'] as const) {
    const table = new ServiceTable();
    const adopt = () =>
      table.adopt(network, 'tcp-80', ['10.0.0.5'], { until: 60_000, returning: new Map([['10.0.0.5', []]]) });
    if (order !== 'after') adopt();
    if (order !== 'instead') table.set(network, 'a', record('10.0.0.5'), 0);
    if (order === 'after') adopt();
    table.delete(network, 'a', '10.0.0.5', 1);
    assert.deepEqual([...table.publishedPorts(network)], [], `the record arrived ${order} it`);
  }
});

test('if there are current tasks, only those get new flows, whatever happened before', async () => {
  const event = fc.record({
    kind: fc.constantFrom('set', 'disable', 'lose', 'delete', 'expire'),
    task: fc.integer({ min: 1, max: 4 }),
  });
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 40 }), (events) => {
      const table = new ServiceTable();
      for (let task = 1; task <= 4; task++) table.setPeer(network, `peer${task}`, `10.0.0.${task + 10}`);
      const present = new Map<string, boolean>();
      for (const [now, { kind, task }] of events.entries()) {
        const address = `10.0.0.${task + 10}`;
        if (kind === 'set' || kind === 'disable') {
          table.set(network, address, record(address, { isDisabled: kind === 'disable' }), now);
          present.set(address, kind === 'set');
        } else if (kind === 'lose') {
          table.lose(network, address, now + 3, now);
          present.delete(address);
        } else if (kind === 'delete') {
          table.delete(network, address, address, now);
          present.delete(address);
        } else table.expire(now);
      }
      const enabled = [...present].filter(([, isEnabled]) => isEnabled).map(([address]) => address);
      const services = table.virtualServices(network).get('10.0.0.2') ?? [];
      if (enabled.length > 0) assert.deepEqual(services, enabled.sort());
      else for (const address of services) assert.ok(!present.has(address), `${address} is draining`);
      table.expire(1_000_000);
      const known = table.addresses(network);
      assert.deepEqual([...known].sort(), [...present.keys()].sort(), 'records of lost owners expire');
    }),
  );
});

test('a task that has ended leaves with both of its addresses, but only if its owner is lost', () => {
  const table = new ServiceTable();
  table.set(network, 'a', record('10.0.0.5', { name: 'web.1.id' }), 0);
  table.set(network, 'a ipv6', record('fd00::5', { name: 'web.1.id', virtualIp: '' }), 0);
  const ended = new Map([[`${network} 10.0.0.5`, 'id']]);
  assert.deepEqual([...table.deleteEnded(ended, 1)], []);
  for (const id of ['a', 'a ipv6']) table.lose(network, id, Number.POSITIVE_INFINITY, 1);
  assert.deepEqual([...table.deleteEnded(ended, 2)], [[network, ['10.0.0.5', 'fd00::5']]]);
  assert.deepEqual([...table.virtualServices(network)], [['10.0.0.2', []]]);
});
