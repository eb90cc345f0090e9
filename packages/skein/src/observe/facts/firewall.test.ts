import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NftObject, NftStatement } from '@skein/netlink';
import { droppedBy } from './firewall.ts';

const table = { family: 'ip', table: 'filter' } as const;
const toPort = (right: number | { set: number[] }): NftStatement => ({
  match: { op: '==', left: { payload: { protocol: 'tcp', field: 'dport' } }, right },
});
const established: NftStatement = {
  match: { op: 'in', left: { ct: { key: 'state' } }, right: ['established', 'related'] },
};
const fromOffice: NftStatement = {
  match: { op: '==', left: { payload: { protocol: 'ip', field: 'saddr' } }, right: '192.0.2.1' },
};

function chain(policy: 'accept' | 'drop', ...rules: (readonly NftStatement[])[]): NftObject[] {
  return [
    { chain: { ...table, name: 'FORWARD', type: 'filter', hook: 'forward', prio: 0, policy } },
    ...rules.map((expr, index): NftObject => ({ rule: { ...table, chain: 'FORWARD', handle: index + 1, expr } })),
  ];
}

const cases: Readonly<Record<string, { objects: NftObject[]; found: string | undefined }>> = {
  'a policy that drops everything': {
    objects: chain('drop', [established, { accept: null }]),
    found: 'policy drop of table ip filter, chain FORWARD',
  },
  'a rule for the port': {
    objects: chain('accept', [toPort({ set: [80, 8080] }), { counter: null }, { drop: null }]),
    found: 'table ip filter, chain FORWARD, handle 1',
  },
  'a rule for another port': { objects: chain('accept', [toPort(443), { drop: null }]), found: undefined },
  'a port that is accepted first': {
    objects: chain('drop', [toPort(8080), { accept: null }], [{ drop: null }]),
    found: undefined,
  },
  'a rule that may accept the packet': { objects: chain('drop', [fromOffice, { accept: null }]), found: undefined },
  'a rule that only drops some clients': { objects: chain('accept', [fromOffice, { drop: null }]), found: undefined },
  'a rule that only drops the surplus of connections': {
    objects: chain('accept', [toPort(8080), { 'ct count': { val: 100, inv: true } }, { drop: null }]),
    found: undefined,
  },
  'a chain that some clients skip': {
    objects: chain('accept', [fromOffice, { return: null }], [{ drop: null }]),
    found: undefined,
  },
  'a chain that another one calls': {
    objects: [
      ...chain('accept', [{ jump: { target: 'mine' } }]),
      { chain: { ...table, name: 'mine' } },
      { rule: { ...table, chain: 'mine', handle: 9, expr: [{ reject: null }] } },
    ],
    found: 'table ip filter, chain mine, handle 9',
  },
};

for (const [name, { objects, found }] of Object.entries(cases)) {
  test(`${name}: ${found === undefined ? 'no finding' : 'the packet is dropped'}`, () => {
    assert.equal(droppedBy(objects, 'forward', { protocol: 'tcp', port: 8080 }), found);
  });
}

test('packets of containers to the outside: rules for other links and for published ports do not accept them', () => {
  const from = (right: string): NftStatement => ({ match: { op: '==', left: { meta: { key: 'iifname' } }, right } });
  const translated: NftStatement = { match: { op: 'in', left: { ct: { key: 'status' } }, right: 'dnat' } };
  const accept = { accept: null };
  const dropped = (...rules: (readonly NftStatement[])[]): string | undefined =>
    droppedBy(chain('accept', ...rules, [{ reject: null }]), 'forward', {
      protocol: 'tcp',
      port: 443,
      way: { from: 'skein0', to: 'eth0' },
    });
  assert.equal(dropped([translated, accept], [from('docker0'), accept]), 'table ip filter, chain FORWARD, handle 3');
  assert.equal(dropped([from('skein0'), accept]), undefined);
  assert.equal(dropped([from('sk*'), accept]), undefined);
});

test('rules about addresses are certain if the addresses of the packet are known', () => {
  const dropping = (right: string | { prefix: { addr: string; len: number } } | { range: [string, string] }) => {
    const toServer: NftStatement = {
      match: { op: '==', left: { payload: { protocol: 'ip', field: 'daddr' } }, right },
    };
    const packet = { protocol: 'tcp', port: 443, addresses: { saddr: '172.18.0.3', daddr: '198.51.100.7' } };
    return droppedBy(chain('accept', [toServer, { drop: null }]), 'forward', packet) !== undefined;
  };
  assert.equal(dropping('198.51.100.7'), true);
  assert.equal(dropping({ prefix: { addr: '198.51.100.0', len: 24 } }), true);
  assert.equal(dropping({ prefix: { addr: '198.51.101.0', len: 24 } }), false);
  assert.equal(dropping({ range: ['10.0.0.1', '10.0.0.9'] }), false);
});

test('a chain that only accepts packets from a bridge drops their replies', () => {
  const fromBridge: NftStatement = { match: { op: '==', left: { meta: { key: 'iifname' } }, right: 'skein0' } };
  const reply = { protocol: 'tcp', port: 49_152, isReply: true, way: { from: 'eth0', to: 'skein0' } };
  const outward = [fromBridge, { accept: null }] as const;
  assert.equal(droppedBy(chain('drop', outward), 'forward', reply), 'policy drop of table ip filter, chain FORWARD');
  assert.equal(droppedBy(chain('drop', outward, [established, { accept: null }]), 'forward', reply), undefined);
});
