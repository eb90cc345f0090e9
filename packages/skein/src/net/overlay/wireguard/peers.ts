/** The differences between the peers of a WireGuard device and the nodes of the swarm. Pure. */
import { isDeepStrictEqual } from 'node:util';
import type { WireguardPeer, WireguardPeerSpec } from '@skein/netlink';
import type { TunnelPeer } from '../types.ts';

/** Routers with NAT forget a UDP flow after 30 seconds or later (RFC 4787 section 4.3 and wg(8)). */
const keepaliveSeconds = 25;
/** A session ends at this age, and its peers begin a new one before that (REJECT_AFTER_TIME, WireGuard's paper, section 6.1). */
export const sessionMs = 180_000;

export interface PeerChanges {
  readonly set: readonly WireguardPeerSpec[];
  readonly remove: readonly Uint8Array[];
}

/**
 * @returns the steps from the device's peers to the swarm's nodes. The kernel replaces a peer's endpoint by the source of
 * its packets, which is right for nodes behind NAT and after a change of address. So the endpoint stays while it works.
 */
export function changesTo(nodes: readonly TunnelPeer[], actual: readonly WireguardPeer[], now: number): PeerChanges {
  const present = new Map(actual.map((peer) => [textOf(peer.publicKey), peer]));
  const wanted = new Set(nodes.map(({ publicKey }) => textOf(publicKey)));
  return {
    set: nodes.flatMap((node) => missingPart(node, present.get(textOf(node.publicKey)), now) ?? []),
    remove: actual.flatMap(({ publicKey }) => (wanted.has(textOf(publicKey)) ? [] : [publicKey])),
  };
}

function missingPart(
  { publicKey, address, endpoint }: TunnelPeer,
  peer: WireguardPeer | undefined,
  now: number,
): WireguardPeerSpec | undefined {
  const spec = { publicKey, keepaliveSeconds, allowedIps: [`${address}/128`] };
  if (peer === undefined) return { ...spec, endpoint };
  if (!hasSession(peer, now) && !isDeepStrictEqual(peer.endpoint, endpoint)) return { ...spec, endpoint };
  const isComplete = peer.keepaliveSeconds === keepaliveSeconds && isDeepStrictEqual(peer.allowedIps, spec.allowedIps);
  return isComplete ? undefined : spec;
}

/** @returns whether the peers have exchanged keys recently, which they only do if packets pass in both directions. */
export const hasSession = ({ lastHandshake }: Pick<WireguardPeer, 'lastHandshake'>, now: number): boolean =>
  lastHandshake !== undefined && now - lastHandshake.getTime() < sessionMs;

const textOf = (key: Uint8Array): string => Buffer.from(key).toString('base64');
