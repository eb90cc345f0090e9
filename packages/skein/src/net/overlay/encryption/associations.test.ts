import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { XfrmPolicy, XfrmState } from '@skein/netlink';
import { associationsWith, changesTo, requestId, spiOf } from './associations.ts';

const keys = [7n, 8n, 9n].map((lamportTime) => ({ key: Buffer.alloc(16, Number(lamportTime)), lamportTime }));
const own = { vtep: '10.99.0.1', dataPathPort: 4789 };
const desired = associationsWith(own, ['10.99.0.1', '10.99.0.2', '10.99.0.3'], keys);

/** The kernel's list after `desired` was applied. */
const applied = {
  states: desired.states.map(
    (state): XfrmState => ({ ...state, protocol: 50, packets: 5, bytes: 500, added: 1, integrityErrors: 0 }),
  ),
  policies: desired.policies,
};
const nothing = { renew: [], add: [], replace: [], removePolicies: [], removeStates: [] };

test('hosts agree on the SPI of each direction', () => {
  assert.equal(spiOf('10.99.0.1', '10.99.0.2', 0x1234), 0x0f72030e);
  assert.equal(spiOf('10.99.0.2', '10.99.0.1', 0x1234), 0x6b2b4df2);
  assert.equal(spiOf('fd99::1', 'fd99::2', 0x1234), 0x5cb49846);
});

test('a host can receive with all three keys, and sends with the second', () => {
  assert.equal(desired.states.length, 2 * 2 * 3);
  const [toSecond] = desired.policies;
  assert.equal(toSecond?.destination, '10.99.0.2');
  assert.equal(toSecond?.spi, spiOf('10.99.0.1', '10.99.0.2', 8));
  const sending = desired.states.find(({ spi }) => spi === toSecond?.spi);
  assert.deepEqual(sending?.aead.key.subarray(0, 16), keys[1]?.key);
  assert.equal(Buffer.from(sending?.aead.key ?? []).readUInt32BE(16), sending?.spi);
});

test('nothing changes if the kernel has everything', () => {
  assert.deepEqual(changesTo(desired, applied), nothing);
});

test('a rotation adds one key, removes one, and changes the policy to an association that both hosts have', () => {
  const next = [...keys.slice(1), { key: Buffer.alloc(16, 10), lamportTime: 10n }];
  const after = associationsWith(own, ['10.99.0.2', '10.99.0.3'], next);
  const changes = changesTo(after, applied);
  assert.equal(changes.add.length, 2 * 2);
  assert.equal(changes.removeStates.length, 2 * 2);
  assert.deepEqual(changes.renew, []);
  assert.equal(changes.replace.length, 2);
  for (const { destination, spi } of changes.replace)
    assert.ok(applied.states.some((state) => state.destination === destination && state.spi === spi));
});

test('associations and policies of other programs stay', () => {
  const foreign: XfrmState[] = applied.states.map((state) => ({ ...state, spi: state.spi + 1, requestId: 1 }));
  const policy: XfrmPolicy = { direction: 'out', source: '10.0.0.0', destination: '10.1.0.0', port: 0, requestId: 1 };
  const actual = { states: [...applied.states, ...foreign], policies: [...applied.policies, policy] };
  assert.deepEqual(changesTo(desired, actual), nothing);
});

test('an association is replaced if its key is wrong or it has sent too many packets, but not if the key is hidden', () => {
  const [first, second, third, ...others] = applied.states;
  assert.ok(first?.aead && second?.aead && third);
  const states: XfrmState[] = [
    { ...first, aead: { ...first.aead, key: Buffer.alloc(20, 1) } },
    { ...second, aead: { ...second.aead, key: Buffer.alloc(20) } },
    { ...third, packets: 2 ** 31 },
    ...others,
  ];
  const { renew, ...rest } = changesTo(desired, { ...applied, states });
  assert.deepEqual(
    renew.map(({ spi }) => spi),
    [first.spi, third.spi],
  );
  assert.deepEqual({ renew: [], ...rest }, nothing);
});

test('without peers, everything of this host is removed', () => {
  const { removePolicies, removeStates } = changesTo(associationsWith(own, [], keys), applied);
  assert.deepEqual([removePolicies.length, removeStates.length], [2, 12]);
  assert.ok(applied.states.every((state) => state.requestId === requestId));
});
