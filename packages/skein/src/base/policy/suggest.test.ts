import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  type Attempt,
  auditedIn,
  compileRules,
  decideAttempt,
  egressLabel,
  fromLabel,
  type Labels,
  modeLabel,
  type Protocol,
  stackLabel,
  suggest,
} from './index.ts';

const audit = { [modeLabel]: 'audit' };
const member = (name: string) => ({ name, stack: /^(.*)_/.exec(name)?.[1] ?? '', standalone: false });
const toDb = (client: string, port: number, protocol: Protocol = 'tcp'): Attempt => ({
  networkId: 'n',
  client: member(client),
  server: member('shop_db'),
  protocol,
  port,
});
const fromDb = (address: string, port: number, isHost = false): Attempt => ({
  service: 'shop_db',
  address,
  isHost,
  protocol: 'tcp',
  port,
});

function rulesOf(network: Labels, db: Labels) {
  return compileRules({
    networks: [{ id: 'n', name: 'proxy', labels: network }],
    services: [{ name: 'shop_db', labels: { ...db, [stackLabel]: 'shop' }, networkIds: ['n'] }],
    nodeAddresses: [],
  });
}

function suggested(network: Labels, db: Labels, attempts: readonly Attempt[]) {
  const rules = rulesOf(network, db);
  return suggest(rules, auditedIn(rules)[0] ?? assert.fail('nothing is audited'), attempts);
}

test('an audit without rules suggests both directions', () => {
  const { labels, notes } = suggested({}, audit, [
    ...[80, 81, 5432].map((port) => toDb('shop_api', port)),
    toDb('backup', 53, 'udp'),
    toDb('shop_api', 0, 'icmp'),
    toDb('watch_dog', 0, 'icmp'),
    toDb('', 80),
    ...['198.51.100.1', '2001:db8::1'].map((address) => fromDb(address, 443)),
    fromDb('fd00::5', 22),
    fromDb('172.18.0.1', 25, true),
  ]);
  assert.deepEqual(labels, {
    [fromLabel]: '/backup:53/udp, api:5432, api:80-81',
    [egressLabel]: '[fd00::5]:22, host:25, internet:443',
    [modeLabel]: 'enforce',
  });
  assert.match(notes.join('\n'), /have no name.*\nonly pings were seen with watch_dog/);
});

test('present items stay, and random ports become one range', () => {
  const attempts = [
    toDb('shop_api', 5432),
    ...Array.from({ length: 20 }, (_, at) => toDb('shop_ftp', 30_000 + 7 * at)),
  ];
  const { labels, notes } = suggested({}, { ...audit, [fromLabel]: 'api, cron:1' }, attempts);
  assert.deepEqual(labels, { [fromLabel]: 'api, cron:1, ftp:30000-30133', [modeLabel]: 'enforce' });
  assert.match(notes.join(), /^ftp:30000-30133 allows more than the 20 ports that were seen/);
});

test('scattered ports stay apart, also beside random ones', () => {
  const ports = [22, 25, 53, 80, 443, 587, 5432, 8443, 50_051];
  const egressOf = (all: readonly number[]) =>
    suggested(
      {},
      audit,
      all.map((port) => fromDb('198.51.100.1', port)),
    ).labels[egressLabel]?.split(', ');
  assert.deepEqual(egressOf(ports), ports.map((port) => `internet:${port}`).sort());
  const random = Array.from({ length: 9 }, (_, at) => 40_000 + 100 * at);
  assert.deepEqual(egressOf([21, ...random]), ['internet:21', 'internet:40000-40800']);
});

test('a note says that a protocol without ports opens all ports, and that a label is too long', () => {
  assert.match(suggested({}, audit, [toDb('shop_vpn', 0, 'other')]).notes.join(), /^vpn allows all ports/);
  const scan = Array.from({ length: 1_001 }, (_, at) => toDb('shop_scan', 1 + 2 * at));
  assert.match(suggested({}, audit, scan).notes.join(), /1001 items, and the limit is 1000/);
});

test("a network's label leaves out the server's own stack", () => {
  const { labels } = suggested(audit, {}, [toDb('shop_api', 5432), toDb('edge_traefik', 80)]);
  assert.equal(labels[fromLabel], 'edge_traefik:80');
});

test('the suggested labels allow every audited attempt', async () => {
  const port = fc.integer({ min: 1, max: 65_535 });
  const names = fc.constantFrom('shop_api', 'shop_a_b', 'shop_1', 'blog_web', 'none', 'loner');
  const attempt = fc.oneof(
    fc.tuple(names, port, fc.constantFrom<Protocol>('tcp', 'udp', 'sctp', 'other')).map((all) => toDb(...all)),
    fc
      .tuple(fc.oneof(fc.ipV4(), fc.constantFrom('fd00::1', '2001:db8::2')), port, fc.boolean())
      .map((all) => fromDb(...all)),
  );
  await fc.assert(
    fc.property(fc.array(attempt, { maxLength: 40 }), (attempts) => {
      const enforced = rulesOf({}, suggested({}, audit, attempts).labels);
      assert.equal(decideAttempt(enforced, toDb('stranger', 80)).verdict, 'deny');
      for (const each of attempts) assert.equal(decideAttempt(enforced, each).verdict, 'allow', JSON.stringify(each));
    }),
    { numRuns: 100 },
  );
});
