import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { TestNamespaces } from '../testing.ts';
import { littleEndian } from '../wire/struct.ts';
import { decodePolicy, encodePolicy, encodePolicyKey, encodeState, encodeStateKey } from './codec.ts';
import { readXfrmStatistics } from './statistics.ts';
import { Xfrm } from './xfrm.ts';

const namespaces = new TestNamespaces('xfrm');
after(() => namespaces[Symbol.dispose]());

const requestId = 0xd0c4e3;
const hosts = { source: '10.0.0.1', destination: '10.0.0.2' };
const state = {
  ...hosts,
  spi: 0x12345678,
  requestId,
  aead: {
    name: 'rfc4106(gcm(aes))',
    key: Buffer.from('000102030405060708090a0b0c0d0e0f12345678', 'hex'),
    icvBits: 64,
  },
};
const policy = { ...hosts, direction: 'out', port: 4789, mark: requestId, spi: 0x12345678, requestId } as const;
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const zeros = (count: number): string => '00'.repeat(count);
const unlimited = 'ff'.repeat(4 * 8) + zeros(4 * 8);

// What `ip xfrm` of iproute2 6.1 sends for the same objects.
const sent = {
  state: `${zeros(56)}0a000002${zeros(12)}12345678320000000a000001${zeros(12)}${unlimited}${zeros(32 + 12 + 4)}e3c4d00002000000${zeros(8)}60001200726663343130362867636d28616573292900${zeros(64 - 18)}a000000040000000000102030405060708090a0b0c0d0e0f12345678`,
  selector: `0a000002${zeros(12)}0a000001${zeros(12)}12b5ffff000000000200202011${zeros(3 + 4 + 4)}`,
  template: `440005000a000002${zeros(12)}1234567832000000020000000a000001${zeros(12)}e3c4d00000000000${'ff'.repeat(12)}`,
  mark: '0c001500e3c4d000ffffffff',
};

test('requests have the same bytes as those of iproute2', { skip: !littleEndian }, () => {
  assert.equal(hex(encodeState('ipv4', state)), sent.state);
  assert.equal(hex(encodeStateKey('ipv4', state)), `0a000002${zeros(12)}1234567802003200`);
  const header = `${sent.selector}${unlimited}${zeros(32 + 4 + 4)}01000000${zeros(4)}`;
  assert.equal(hex(encodePolicy('ipv4', policy)), header + sent.template + sent.mark);
  assert.equal(hex(encodePolicyKey('ipv4', policy)), `${sent.selector}${zeros(4)}01000000${sent.mark}`);
});

test('policies are listed as they were written, also for IPv6', () => {
  assert.deepEqual(decodePolicy(encodePolicy('ipv4', policy)), policy);
  const ipv6 = { ...policy, source: 'fd00::1', destination: 'fd00::2', sourcePort: { value: 0xf000, mask: 0xf000 } };
  assert.deepEqual(decodePolicy(encodePolicy('ipv6', ipv6)), ipv6);
});

test('a policy is added, replaced and deleted, and both steps can be repeated', () => {
  using xfrm = Xfrm.open(namespaces.create('policies'));
  const other = { ...policy, destination: '10.0.0.3' };
  for (const each of [policy, other, { ...policy, spi: 5 }]) xfrm.replacePolicy(each);
  const byHost = () => xfrm.listPolicies().sort((a, b) => (a.destination < b.destination ? -1 : 1));
  assert.deepEqual(byHost(), [{ ...policy, spi: 5 }, other]);
  xfrm.deletePolicy(policy);
  xfrm.deletePolicy(policy);
  assert.deepEqual(byHost(), [other]);
});

test('the kernel counts dropped packets by reason', () => {
  assert.equal(readXfrmStatistics(namespaces.create('statistics')).XfrmInNoStates, 0);
});
