import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  accessOf,
  commandFor,
  compileRules,
  decide,
  decideEgress,
  egressLabel,
  fromLabel,
  type Labels,
  type Member,
  modeLabel,
  noRules,
  type Protocol,
  portProtocols,
  type RuleSet,
  stackLabel,
} from './index.ts';

const options = { numRuns: 500 };
const member = (name: string): Member => ({ name, stack: /^(.*)_/.exec(name)?.[1] ?? '', standalone: false });
const audit = { [modeLabel]: 'audit' };

/** The rules of the network `proxy` and of its service `shop_db`. */
function rulesOf(network: Labels, db: Labels): RuleSet {
  return compileRules({
    networks: [{ id: 'n', name: 'proxy', labels: network }],
    services: [{ name: 'shop_db', labels: { ...db, [stackLabel]: 'shop' }, networkIds: ['n'] }],
    nodeAddresses: ['203.0.113.7'],
  });
}

function toDb(rules: RuleSet, client: string, port: number, protocol: Protocol = 'tcp') {
  return decide(rules, { networkId: 'n', client: member(client), server: member('shop_db'), protocol, port });
}

test("a network's rule admits the listed clients and the server's own stack", () => {
  const rules = rulesOf({ [fromLabel]: 'edge_traefik' }, {});
  const verdicts = ['edge_traefik', 'shop_api', 'blog_web', 'loner'].map((name) => toDb(rules, name, 80).verdict);
  assert.deepEqual(verdicts, ['allow', 'allow', 'deny', 'deny']);
  const { label } = toDb(rules, 'blog_web', 80);
  assert.equal(
    label && commandFor(label),
    "skein network update --label-add 'skein.policy.from=edge_traefik, blog_web:80' proxy",
  );
});

test("a service's rule replaces the network's, unless it is only audited", () => {
  const verdicts = (db: Labels) => {
    const rules = rulesOf({ [fromLabel]: 'edge_traefik' }, { [fromLabel]: 'api:5432, blog_*', ...db });
    return ['edge_traefik', 'shop_api', 'shop_web', 'blog_web', 'shop_db'].map((n) => toDb(rules, n, 5432).verdict);
  };
  assert.deepEqual(verdicts({}), ['deny', 'allow', 'deny', 'allow', 'allow']);
  assert.deepEqual(verdicts(audit), ['audit', 'allow', 'audit', 'deny', 'allow']);
});

test('ping works if any port does, and other protocols need an item without ports', () => {
  const rules = rulesOf({}, { [fromLabel]: 'api:53/udp, web' });
  const verdicts = (name: string) =>
    (['icmp', 'other', 'udp', 'tcp'] as const).map((p) => toDb(rules, name, 53, p).verdict);
  assert.deepEqual(verdicts('shop_api'), ['allow', 'deny', 'allow', 'deny']);
  assert.deepEqual(verdicts('shop_web'), ['allow', 'allow', 'allow', 'allow']);
  assert.deepEqual(verdicts('shop_cron'), ['deny', 'deny', 'deny', 'deny']);
});

test("a container with a service's name is not one of its tasks", () => {
  const client = { ...member('shop_db'), standalone: true };
  const connection = { networkId: 'n', client, server: member('shop_db'), protocol: 'tcp', port: 1 } as const;
  assert.equal(decide(rulesOf({}, { [fromLabel]: 'none' }), connection).verdict, 'deny');
});

test('only `from` guards a network, and audit without rules also records the own stack', () => {
  assert.equal(rulesOf({}, {}), noRules);
  assert.equal(rulesOf({}, { [egressLabel]: 'none' }).networks.size, 0);
  assert.equal(rulesOf(audit, {}).networks.get('n')?.enforced, false);
  assert.equal(rulesOf(audit, { [fromLabel]: 'none' }).networks.get('n')?.enforced, true);
  assert.equal(toDb(rulesOf(audit, {}), 'shop_api', 80).verdict, 'audit');
});

test('internet excludes private addresses and the nodes', () => {
  const rules = rulesOf({}, { [egressLabel]: 'internet:443, 10.20.0.0/16, host:25, ::/0:22' });
  const verdict = (address: string, port: number, isHost = false) =>
    decideEgress(rules, { service: 'shop_db', address, isHost, protocol: 'tcp', port }).verdict;
  for (const address of ['198.51.100.1', '2001:db8::1', '10.20.3.4']) assert.equal(verdict(address, 443), 'allow');
  for (const address of ['10.21.0.1', '169.254.0.9', 'fd00::1', '203.0.113.7'])
    assert.equal(verdict(address, 443), 'deny');
  assert.deepEqual([verdict('172.18.0.1', 25, true), verdict('198.51.100.1', 443, true)], ['allow', 'deny']);
  assert.deepEqual([verdict('fd00::1', 22), verdict('198.51.100.1', 22)], ['allow', 'deny']);
});

const names = fc.constantFrom('shop_api', 'shop_web', 'blog_web', 'loner');
const ports = fc.constantFrom(1, 79, 80, 81, 90, 91, 65_535);
const item = fc
  .tuple(
    fc.constantFrom('api', 'shop_*', 'blog_web', '/loner', '/*'),
    fc.constantFrom('', ':80', ':80-90', ':81-65535', ':1-80/udp', ':90/sctp'),
  )
  .map((parts) => parts.join(''));
const labels = fc.record(
  {
    [fromLabel]: fc.array(item, { maxLength: 4 }).map((items) => items.join(',') || 'none'),
    [modeLabel]: fc.constantFrom('audit', 'enforce'),
  },
  { requiredKeys: [] },
) as fc.Arbitrary<Labels>;
const protocols = fc.constantFrom(...portProtocols);

test('the ranges for the kernel agree with single decisions', async () => {
  await fc.assert(
    fc.property(labels, labels, names, protocols, ports, (network, db, client, protocol, port) => {
      const rules = rulesOf(network, db);
      const access = accessOf(rules, 'n', member(client), member('shop_db'));
      const found = access.ports.filter((r) => r.protocol === protocol && r.first <= port && port <= r.last);
      assert.equal(found.map((range) => range.verdict).join() || 'deny', toDb(rules, client, port, protocol).verdict);
      assert.equal(access.icmp === 'deny', access.ports.length === 0);
    }),
    options,
  );
});

test('the named label lifts a denial, and changes the version', async () => {
  await fc.assert(
    fc.property(labels, labels, names, protocols, ports, (network, db, client, protocol, port) => {
      const before = rulesOf(network, db);
      const { verdict, label } = toDb(before, client, port, protocol);
      if (verdict === 'allow') return;
      assert.ok(label);
      const added = { [label.key]: label.value };
      const after =
        label.kind === 'network' ? rulesOf({ ...network, ...added }, db) : rulesOf(network, { ...db, ...added });
      assert.notEqual(toDb(after, client, port, protocol).verdict, verdict);
      assert.notEqual(after.version, before.version);
    }),
    options,
  );
});
