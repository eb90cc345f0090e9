import assert from 'node:assert/strict';
import { test } from 'node:test';
import { similarNames } from '../../base/text/similar-names.ts';
import type { KnownName } from '../model/trace.ts';
import type { Destination } from './directory.ts';
import { parseRequest, requestShape } from './questions.ts';
import { directTarget, type NameContext, resolve, virtualTarget } from './resolve.ts';

const task = (slot: number, changes: Partial<Destination> = {}): Destination => ({
  name: `web.${slot}.0123456789012345678901234`,
  service: 'web',
  networkId: 'front',
  addresses: { ipv4: `10.0.1.${slot + 2}`, ipv6: '' },
  virtualIps: { ipv4: '10.0.1.2', ipv6: '' },
  publishedPorts: [],
  owner: 'a',
  ...changes,
});
const known: KnownName = {
  kind: 'service',
  name: 'web',
  networks: [{ id: 'front', name: 'front', virtualIp: '10.0.1.2' }],
  tasks: [{ name: 'web.1', node: 'node2', addresses: ['10.0.1.3'] }],
};
const context: NameContext = {
  node: 'node1',
  source: 'client.1',
  networks: [{ id: 'front', name: 'front' }],
  family: 'ipv4',
  destinations: [task(1), task(2)],
  known,
  names: [],
};
const answered = (...addresses: string[]) => ({ addresses, outcome: 'answered' as const });
const unknown = { addresses: [], outcome: 'not found' as const };

test('a virtual IP leads to all tasks of its service', () => {
  const { text, tasks, cause } = resolve('web', answered('10.0.1.2'), context);
  assert.equal(text, '"web" resolves to 10.0.1.2, a virtual IP for 2 tasks (round robin).');
  assert.deepEqual([tasks.length, cause], [2, undefined]);
});

test('tasks are found by their short names and addresses', () => {
  assert.equal(directTarget('web.2', context)?.text, 'web.2 has the address 10.0.1.4.');
  assert.equal(directTarget('10.0.1.3', context)?.text, '10.0.1.3 is web.1.');
  assert.equal(directTarget('web', context), undefined);
});

test('over IPv6, only tasks with an IPv6 address are traced', () => {
  const dual = task(1, { networkId: 'both', addresses: { ipv4: '10.0.2.3', ipv6: 'fd00::3' } });
  const ipv6 = { ...context, family: 'ipv6', destinations: [task(1), dual] } as const;
  assert.deepEqual(directTarget('web.1', ipv6)?.tasks, [dual]);
  const { tasks, cause } = directTarget('web.1', { ...ipv6, destinations: [task(1)] }) ?? {};
  assert.deepEqual([tasks, cause?.hops[0]?.text], [[], 'web.1 has no IPv6 address that other nodes know']);
});

test('an address as the target decides whether IPv6 is used', () => {
  const request = { source: 'client.1', port: 0, protocol: 'tcp', hops: false };
  const parsed = ['FD00:0::3', '10.0.1.3', 'web'].map((target) => parseRequest(requestShape, { ...request, target }));
  assert.deepEqual(parsed, [
    { ...request, target: 'fd00::3', family: 'ipv6' },
    { ...request, target: '10.0.1.3', family: 'ipv4' },
    { ...request, target: 'web', family: 'ipv4' },
  ]);
});

test('an address that the manager does not know is a stale record', () => {
  const { cause } = resolve('web', answered('10.0.1.2', '10.0.1.77'), context);
  assert.deepEqual(cause?.hops[0]?.details, ['should be 10.0.1.2']);
  assert.match(cause?.because ?? '', /^a record of 10\.0\.1\.77 /);
});

test('tasks.web resolves to the addresses of the tasks, and not to the virtual IP', () => {
  const { text, cause } = resolve('tasks.web', answered('10.0.1.3'), context);
  assert.deepEqual([text, cause], ['"tasks.web" resolves to 10.0.1.3.', undefined]);
  assert.ok(resolve('tasks.web', answered('10.0.1.3', '10.0.1.77'), context).cause);
});

test('an alias may be the name of another service', () => {
  const own = task(1, { service: 'shop_web', virtualIps: { ipv4: '10.0.1.9', ipv6: '' } });
  const aliased = { ...context, destinations: [own, task(2)] };
  assert.deepEqual(resolve('web', answered('10.0.1.9'), aliased).tasks, [own]);
  const elsewhere = { ...known, networks: [{ id: 'back', name: 'back', virtualIp: '10.0.2.2' }] };
  const { cause } = resolve('web', answered('192.0.2.1'), { ...context, known: elsewhere });
  assert.equal(cause, undefined, 'a name outside of the cluster');
});

test('a service on another network comes with the command that connects them', () => {
  const networks = [{ id: 'back', name: 'back', virtualIp: '' }];
  const { cause } = resolve('web', unknown, { ...context, known: { ...known, networks } });
  assert.equal(cause?.hops[0]?.text, '"web" is not found: it shares no network with client');
  assert.equal(cause?.fix, 'docker service update --network-add back client');
});

test('similar names are suggested for unknown ones', () => {
  const { cause } = resolve('wbe', unknown, { ...context, known: undefined });
  assert.deepEqual(cause?.hops[0]?.details, ['similar names: web']);
  assert.deepEqual(similarNames('shop_db', ['shop_web', 'db', 'shop_db2', 'cache']), ['db', 'shop_db2', 'shop_web']);
  assert.deepEqual(similarNames('x', ['web', 'api']), []);
});

test('a virtual IP without tasks is not outside of the cluster, and leads to no task that warms up', () => {
  const vacancy = {
    networkId: 'front',
    key: '10.0.1.2',
    service: 'web',
    leftMs: 9,
    endedMs: undefined,
    refuses: false,
  };
  assert.deepEqual(resolve('web', answered('10.0.1.2'), { ...context, destinations: [], vacancies: [vacancy] }), {
    text: '"web" resolves to 10.0.1.2, the virtual IP of web.',
    tasks: [],
    others: [],
    vacancy,
  });
  const { text, tasks } =
    virtualTarget('10.0.1.2', { ...context, destinations: [task(1), task(2, { warmsUp: true })] }) ?? {};
  assert.deepEqual(
    [text, tasks],
    ['10.0.1.2 is a virtual IP for 1 task (round robin). Not listening yet: web.2.', [task(1)]],
  );
});
