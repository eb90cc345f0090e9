/**
 * The security associations and policies that encrypt tunnel packets to other hosts, and what differs from them in the
 * kernel. Pure. Numbers and algorithms are those of dockerd (libnetwork drivers/overlay/encryption.go).
 */
import {
  familyOf,
  parseAddress,
  type XfrmPolicy,
  type XfrmPolicySpec,
  type XfrmState,
  type XfrmStateSpec,
} from '@skein/netlink';
import type { EncryptionKey, TunnelEnd } from '../types.ts';
import { encryptedPorts } from '../vxlan/overlay-namespace.ts';

/** Tells Skein's associations and policies from those of other programs, except dockerd: it uses the same number. */
export const requestId = 0xd0c4e3;
const encryptedPort = { value: encryptedPorts.first, mask: encryptedPorts.first } as const;
const algorithm = 'rfc4106(gcm(aes))';
const icvBits = 64;
/**
 * An association stops sending after 2^32 packets, because a repeated number would reveal data (RFC 4106 section 3). It is
 * replaced after half of them.
 */
const mostPackets = 2 ** 31;
// FNV-1a with 32 bits (RFC 9923)
const fnvOffset = 0x811c9dc5;
const fnvPrime = 0x01000193;
const tagBytes = 4;
const mappedPrefix = Uint8Array.from([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff]);

export interface Associations<State, Policy> {
  readonly states: readonly State[];
  readonly policies: readonly Policy[];
}

/** @returns the security parameters index of packets from one VTEP to another. */
export function spiOf(source: string, destination: string, tag: number): number {
  const tagged = Buffer.alloc(tagBytes);
  tagged.writeUInt32BE(tag);
  let hash = fnvOffset;
  for (const byte of Buffer.concat([longForm(source), tagged, longForm(destination)]))
    hash = Math.imul(hash ^ byte, fnvPrime);
  return hash >>> 0;
}

/** @returns 16 bytes: IPv4 as ::ffff:a.b.c.d. */
function longForm(address: string): Uint8Array {
  const bytes = parseAddress(address);
  return familyOf(address) === 'ipv4' ? Buffer.concat([mappedPrefix, bytes]) : bytes;
}

/**
 * @param keys oldest first. The second one encrypts, and all decrypt. So nodes may learn of a rotation at different times.
 * @returns associations with each peer in both directions for each key. The policies choose one to send with.
 */
export function associationsWith(
  { vtep, dataPathPort }: TunnelEnd,
  peers: Iterable<string>,
  keys: readonly EncryptionKey[],
): Associations<XfrmStateSpec, XfrmPolicySpec> {
  const current = keys[1];
  if (current === undefined) return { states: [], policies: [] };
  const others = [...peers].filter((peer) => peer !== vtep);
  return {
    states: others.flatMap((peer) => keys.flatMap((key) => [stateOf(vtep, peer, key), stateOf(peer, vtep, key)])),
    policies: others.map((peer) => ({
      direction: 'out',
      source: vtep,
      destination: peer,
      port: dataPathPort,
      sourcePort: encryptedPort,
      spi: spiOf(vtep, peer, tagOf(current)),
      requestId,
    })),
  };
}

const tagOf = ({ lamportTime }: EncryptionKey): number => Number(BigInt.asUintN(32, lamportTime));

/** @returns the association for packets from one VTEP to another with this key. */
export function stateOf(source: string, destination: string, key: EncryptionKey): XfrmStateSpec {
  const spi = spiOf(source, destination, tagOf(key));
  const salt = Buffer.alloc(tagBytes);
  salt.writeUInt32BE(spi);
  const aead = { name: algorithm, key: Buffer.concat([key.key, salt]), icvBits };
  return { source, destination, spi, requestId, aead };
}

/** Steps to apply in the order of the fields, so that packets can be sent and received all the time. */
export interface AssociationChanges {
  /** Deleted first if they exist: their key is wrong, or they have sent too many packets. */
  readonly renew: readonly XfrmStateSpec[];
  readonly add: readonly XfrmStateSpec[];
  readonly replace: readonly XfrmPolicySpec[];
  readonly removePolicies: readonly XfrmPolicySpec[];
  readonly removeStates: readonly XfrmState[];
}

/** @returns the steps from `actual`, which may contain those of other programs, to `desired`. */
export function changesTo(
  desired: Associations<XfrmStateSpec, XfrmPolicySpec>,
  actual: Associations<XfrmState, XfrmPolicy>,
): AssociationChanges {
  const states = new Map(actual.states.filter(isOurState).map((state) => [stateKey(state), state]));
  const policies = new Map(actual.policies.filter(isOurPolicy).map((policy) => [policyKey(policy), policy]));
  const wantedStates = new Set(desired.states.map(stateKey));
  const wantedPolicies = new Set(desired.policies.map(policyKey));
  return {
    renew: desired.states.filter((state) => {
      const present = states.get(stateKey(state));
      return present !== undefined && !isUsable(present, state);
    }),
    add: desired.states.filter((state) => !states.has(stateKey(state))),
    replace: desired.policies.filter((policy) => policies.get(policyKey(policy))?.spi !== policy.spi),
    removePolicies: [...policies].flatMap(([key, policy]) => (wantedPolicies.has(key) ? [] : [policy])),
    removeStates: [...states].flatMap(([key, state]) => (wantedStates.has(key) ? [] : [state])),
  };
}

const isOurState = (state: XfrmState): boolean => state.requestId === requestId;
const isOurPolicy = (policy: XfrmPolicy): policy is XfrmPolicySpec =>
  policy.requestId === requestId && policy.spi !== undefined;
const stateKey = ({ destination, spi }: Pick<XfrmStateSpec, 'destination' | 'spi'>): string => `${destination} ${spi}`;
const policyKey = ({ direction, source, destination, port, sourcePort, mark }: XfrmPolicy): string =>
  [direction, source, destination, port, sourcePort?.value, mark].join(' ');

function isUsable({ aead, packets }: XfrmState, wanted: XfrmStateSpec): boolean {
  // A locked-down kernel shows zeros instead of keys.
  const isHidden = aead?.key.every((byte) => byte === 0) ?? false;
  return packets < mostPackets && (isHidden || (aead !== undefined && Buffer.compare(aead.key, wanted.aead.key) === 0));
}
