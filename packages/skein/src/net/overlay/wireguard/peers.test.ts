import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { WireguardPeer } from '@skein/netlink';
import { changesTo } from './peers.ts';

const now = Date.parse('2026-12-24T00:00:00Z');
const node = (number: number) => ({
  publicKey: new Uint8Array(32).fill(number),
  address: `fd73::${number}`,
  endpoint: { address: `192.0.2.${number}`, port: 4789 },
});
const nodes = [node(1), node(2)];
const nothing = { set: [], remove: [] };

/** The kernel's list after everything was applied, with a working tunnel to each peer. */
const peers = changesTo(nodes, [], now).set.map(
  (spec): WireguardPeer => ({ ...spec, lastHandshake: new Date(now - 60_000), receivedBytes: 1, sentBytes: 1 }),
);

test('each node becomes a peer with its endpoint and its address alone', () => {
  assert.deepEqual(
    peers.map(({ allowedIps, endpoint }) => [allowedIps, endpoint?.address]),
    [
      [['fd73::1/128'], '192.0.2.1'],
      [['fd73::2/128'], '192.0.2.2'],
    ],
  );
  assert.deepEqual(changesTo(nodes, peers, now), nothing);
});

test('a removed node is removed, and other changes are repaired', () => {
  const [first, second] = peers;
  assert.ok(first && second);
  assert.deepEqual(changesTo([node(2)], peers, now), { set: [], remove: [first.publicKey] });
  const { set } = changesTo(nodes, [{ ...first, allowedIps: ['::/0'] }, second], now);
  assert.deepEqual(
    set.map(({ allowedIps, endpoint }) => [allowedIps, endpoint]),
    [[['fd73::1/128'], undefined]],
  );
});

test('the endpoint that the kernel has learned stays as long as the tunnel works', () => {
  const behindNat = peers.map((peer) => ({ ...peer, endpoint: { address: '198.51.100.1', port: 40_000 } }));
  assert.deepEqual(changesTo(nodes, behindNat, now), nothing);
  const later = changesTo(nodes, behindNat, now + 600_000);
  assert.deepEqual(
    later.set.map(({ endpoint }) => endpoint),
    nodes.map(({ endpoint }) => endpoint),
  );
});
