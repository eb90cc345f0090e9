import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compileRules, type Labels } from '../../base/policy/index.ts';
import { ruleOnLookup, ruleOnNetwork, ruleOnOutside } from './policy.ts';

const rulesOf = (labels: Labels) =>
  compileRules({
    networks: [{ id: 'n', name: 'back', labels: {} }],
    services: [{ name: 'db', labels, networkIds: ['n'] }],
    nodeAddresses: [],
  });
const member = (name: string) => ({ name, stack: '', standalone: false });
const toDb = (labels: Labels, port: number, protocol: 'tcp' | 'udp' = 'tcp') =>
  ruleOnNetwork(
    rulesOf(labels),
    'node1',
    { networkId: 'n', client: member('web'), server: member('db') },
    { port, protocol },
  );

test('a denied connection gets the command that allows it, and an audited one a note', () => {
  const from = { 'skein.policy.from': 'api' };
  assert.equal(
    toDb(from, 5432).denied?.cause?.fix,
    "skein service update --label-add 'skein.policy.from=api, web:5432' db",
  );
  assert.equal(toDb(from, 0).denied?.cause?.hops[0]?.text, 'skein.policy.from of service db does not list web');
  assert.deepEqual(toDb({ ...from, 'skein.policy.mode': 'audit' }, 80), {
    note: 'would be denied: skein.policy.from of service db does not list web:80',
    probedPort: 80,
  });
});

test('probes that ask no program use a port that the rules allow', () => {
  assert.deepEqual(toDb({}, 0), { note: '', probedPort: 9 });
  assert.deepEqual(toDb({}, 53, 'udp'), { note: '', probedPort: 53 });
  assert.deepEqual(toDb({ 'skein.policy.from': 'web:5432' }, 0), { note: '', probedPort: 5432 });
  const { denied, probedPort } = toDb({ 'skein.policy.from': 'web:53/udp' }, 53, 'udp');
  assert.deepEqual([denied, probedPort], [undefined, undefined]);
});

test('egress applies to the service, not to a container of the same name', () => {
  const rules = rulesOf({ 'skein.policy.egress': 'none' });
  const request = { target: 'example.org', port: 443, protocol: 'tcp' } as const;
  const fixes = [member('db'), { ...member('db'), standalone: true }].map((client) => [
    ruleOnOutside(rules, 'node1', { client, address: '172.18.0.1', isHost: true }, request).denied?.cause?.fix,
    ruleOnLookup(rules, 'node1', client, request)?.fix,
  ]);
  const command = (entry: string) => `skein service update --label-add 'skein.policy.egress=${entry}:443' db`;
  assert.deepEqual(fixes, [
    [command('host'), command('internet')],
    [undefined, undefined],
  ]);
});
