import assert from 'node:assert/strict';
import { BlockList, SocketAddress } from 'node:net';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  addressFromBigInt,
  addressToBigInt,
  familyOf,
  formatAddress,
  InvalidAddressError,
  normalizeAddress,
  Prefix,
  parseAddress,
} from './ip.ts';

const ipv4Bytes = fc.uint8Array({ minLength: 4, maxLength: 4 });
// Many zero bytes, so that the short form of IPv6 is tested.
const ipv6Bytes = fc
  .array(fc.oneof(fc.constant(0), fc.integer({ min: 0, max: 255 })), { minLength: 16, maxLength: 16 })
  .map((octets) => Uint8Array.from(octets));
const addressBytes = fc.oneof(ipv4Bytes, ipv6Bytes);
const address = addressBytes.map(formatAddress);
const prefix = addressBytes.chain((bytes) =>
  fc.integer({ min: 0, max: bytes.length * 8 }).map((length) => Prefix.of(formatAddress(bytes), length)),
);
/** An independent formatter: libuv's inet_ntop. */
const independentText = (address: string): string => new SocketAddress({ address, family: 'ipv6' }).address;

test('bytes are unchanged after formatting and parsing', async () => {
  await fc.assert(fc.property(addressBytes, (bytes) => assert.deepEqual(parseAddress(formatAddress(bytes)), bytes)));
});

test('addresses are unchanged after conversion to a number and back', async () => {
  await fc.assert(
    fc.property(address, (text) => assert.equal(addressFromBigInt(addressToBigInt(text), familyOf(text)), text)),
  );
});

test('IPv6 addresses are formatted as in RFC 5952', async () => {
  await fc.assert(
    fc.property(ipv6Bytes.map(formatAddress), (text) => {
      const expected = independentText(text);
      // libuv also writes the obsolete IPv4-compatible addresses with dots.
      if (!/^::\d+\./.test(expected)) assert.equal(text, expected);
    }),
  );
  assert.equal(normalizeAddress('2001:DB8:0:0:1:0:0:1'), '2001:db8::1:0:0:1');
  assert.equal(normalizeAddress('::ffff:10.0.0.1'), '::ffff:10.0.0.1');
  assert.equal(normalizeAddress('64:ff9b::10.0.0.1'), '64:ff9b::a00:1');
  assert.equal(normalizeAddress('0:0:0:0:0:0:0:0'), '::');
});

test('a prefix contains the same addresses as in BlockList of node:net', async () => {
  await fc.assert(
    fc.property(prefix, address, (net, text) => {
      const list = new BlockList();
      list.addSubnet(net.network, net.length, net.family);
      // BlockList applies IPv4 rules to IPv4-mapped addresses, too. A prefix does not.
      const expected = familyOf(text) === net.family && list.check(text, net.family);
      assert.equal(net.contains(text), expected);
    }),
  );
});

test('a prefix includes its first and last address, but not their neighbours', async () => {
  await fc.assert(
    fc.property(prefix, (net) => {
      const [first, last] = [addressToBigInt(net.network), addressToBigInt(net.broadcast)];
      assert.equal(last - first + 1n, net.size);
      assert.ok(net.contains(net.network) && net.contains(net.broadcast));
      assert.equal(net.indexOf(net.address(-1)), net.size - 1n);
      assert.throws(() => net.address(net.size), RangeError);
      assert.throws(() => net.address(-net.size - 1n), RangeError);
      if (first > 0n) assert.ok(!net.contains(addressFromBigInt(first - 1n, net.family)));
    }),
  );
});

test('two prefixes overlap if they have an address in common', async () => {
  await fc.assert(
    fc.property(prefix, prefix, (a, b) => {
      assert.equal(a.overlaps(b), b.overlaps(a));
      const range = (net: Prefix) => [addressToBigInt(net.network), addressToBigInt(net.broadcast)] as const;
      const [[aFirst, aLast], [bFirst, bLast]] = [range(a), range(b)];
      assert.equal(a.overlaps(b), a.family === b.family && aFirst <= bLast && bFirst <= aLast);
    }),
  );
});

test('a prefix can be parsed from its text, and its subnets cover it', async () => {
  await fc.assert(
    fc.property(prefix, (net) => {
      assert.ok(Prefix.parse(net.toString()).equals(net));
      const length = Math.min(net.length + 2, net.family === 'ipv4' ? 32 : 128);
      const parts = [...net.subnets(length)];
      assert.equal(
        parts.reduce((sum, part) => sum + part.size, 0n),
        net.size,
      );
      assert.ok(parts.every((part) => net.contains(part)));
    }),
  );
});

test('a /24 has the well-known network, broadcast address and netmask', () => {
  const net = Prefix.parse('10.0.1.77/24');
  assert.deepEqual(
    [net.toString(), net.network, net.broadcast, net.netmask, net.size, net.address(1)],
    ['10.0.1.0/24', '10.0.1.0', '10.0.1.255', '255.255.255.0', 256n, '10.0.1.1'],
  );
  assert.equal(Prefix.parse('0.0.0.0/0').netmask, '0.0.0.0');
  assert.equal(Prefix.parse('10.0.0.1').toString(), '10.0.0.1/32');
  assert.equal(Prefix.parse('fd00::/8').contains(Prefix.parse('fd12:3456::/48')), true);
  assert.equal(JSON.stringify({ net }), '{"net":"10.0.1.0/24"}');
});

test('invalid addresses and prefixes are refused', () => {
  for (const text of ['', '10.0.0', '10.0.0.256', '1.2.3.4.5', 'fe80::1%eth0', ':::', 'example.org', '10.0.0.01']) {
    assert.throws(() => parseAddress(text), InvalidAddressError, text);
  }
  for (const text of ['10.0.0.0/33', '::/129', '10.0.0.0/', '10.0.0.0/-1', '10.0.0.0/8/8', '10.0.0.0/x', '/8']) {
    assert.throws(() => Prefix.parse(text), InvalidAddressError, text);
  }
});
