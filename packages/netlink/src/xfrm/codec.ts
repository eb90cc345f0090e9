/**
 * Encodes and decodes the messages of NETLINK_XFRM (linux/xfrm.h): ESP security associations ("states") and the policies
 * that choose packets for them. The structs end with the padding that C adds on 64-bit hosts.
 */
import { type Family, formatAddress, Prefix, parseAddress } from '../ip.ts';
import { familyName, familyNumber } from '../route/names.ts';
import { attributes, bytes, type Codec, structure, u32 } from '../wire/attributes.ts';
import { struct } from '../wire/struct.ts';

export const XFRM_MSG_NEWSA = 0x10;
export const XFRM_MSG_DELSA = 0x11;
export const XFRM_MSG_GETSA = 0x12;
export const XFRM_MSG_DELPOLICY = 0x14;
export const XFRM_MSG_GETPOLICY = 0x15;
export const XFRM_MSG_UPDPOLICY = 0x19;
export const XFRM_MSG_GETDEFAULT = 0x28;

/** IPPROTO_ESP */
const ESP = 50;
/** XFRM_MODE_TRANSPORT */
const TRANSPORT = 0;
/** XFRM_INF: no limit */
const INFINITE = 2n ** 64n - 1n;
const ALL_ALGORITHMS = 0xffffffff;
const BITS_PER_BYTE = 8;
/** XFRM_POLICY_*, by direction */
const directions = ['in', 'out', 'forward'] as const;
export type XfrmDirection = (typeof directions)[number];

/** struct xfrm_selector */
const selector = {
  selectorDestination: 'address',
  selectorSource: 'address',
  destinationPort: 'be16',
  destinationPortMask: 'be16',
  sourcePort: 'be16',
  sourcePortMask: 'be16',
  selectorFamily: 'u16',
  destinationLength: 'u8',
  sourceLength: 'u8',
  selectorProtocol: 'u8',
  selectorPad1: 'u8',
  selectorPad2: 'u16',
  selectorLink: 's32',
  selectorUser: 'u32',
} as const;
/** struct xfrm_id */
const id = { destination: 'address', spi: 'be32', protocol: 'u8', idPad1: 'u8', idPad2: 'u16' } as const;
/** struct xfrm_lifetime_cfg */
const limits = {
  softBytes: 'u64',
  hardBytes: 'u64',
  softPackets: 'u64',
  hardPackets: 'u64',
  softAddSeconds: 'u64',
  hardAddSeconds: 'u64',
  softUseSeconds: 'u64',
  hardUseSeconds: 'u64',
} as const;
const noLimits = { softBytes: INFINITE, hardBytes: INFINITE, softPackets: INFINITE, hardPackets: INFINITE };
/** struct xfrm_lifetime_cur */
const usage = { bytes: 'u64', packets: 'u64', added: 'u64', used: 'u64' } as const;

/** struct xfrm_usersa_info */
export const stateHeader = struct({
  ...selector,
  ...id,
  source: 'address',
  ...limits,
  ...usage,
  replayWindowErrors: 'u32',
  replayErrors: 'u32',
  integrityErrors: 'u32',
  sequence: 'u32',
  requestId: 'u32',
  family: 'u16',
  mode: 'u8',
  replayWindow: 'u8',
  flags: 'u8',
  pad1: 'u8',
  pad2: 'u16',
  pad3: 'u32',
});
/** struct xfrm_usersa_id */
const stateKey = struct({ destination: 'address', spi: 'be32', family: 'u16', protocol: 'u8', pad: 'u8' });
/** struct xfrm_userpolicy_info */
const policyHeader = struct({
  ...selector,
  ...limits,
  ...usage,
  priority: 'u32',
  index: 'u32',
  direction: 'u8',
  action: 'u8',
  flags: 'u8',
  share: 'u8',
  pad: 'u32',
});
/** struct xfrm_userpolicy_id */
const policyKey = struct({ ...selector, index: 'u32', direction: 'u8', pad1: 'u8', pad2: 'u16' });
/** struct xfrm_user_tmpl */
const template = struct({
  ...id,
  family: 'u16',
  pad1: 'u16',
  source: 'address',
  requestId: 'u32',
  mode: 'u8',
  share: 'u8',
  optional: 'u8',
  pad2: 'u8',
  authentication: 'u32',
  encryption: 'u32',
  compression: 'u32',
});

/** An algorithm that encrypts and authenticates. */
export interface Aead {
  /** The kernel's name: 'rfc4106(gcm(aes))'. */
  readonly name: string;
  /** Includes the salt. All zeros if the kernel hides keys. */
  readonly key: Uint8Array;
  readonly icvBits: number;
}

const ALGORITHM_NAME = 64;
const algorithmLengths = struct({ keyBits: 'u32', icvBits: 'u32' });
/** struct xfrm_algo_aead: name, lengths, key */
const aead: Codec<Aead> = {
  encode({ name, key, icvBits }) {
    const paddedName = Buffer.alloc(ALGORITHM_NAME);
    paddedName.write(name, 'ascii');
    return Buffer.concat([paddedName, algorithmLengths.encode({ keyBits: key.length * BITS_PER_BYTE, icvBits }), key]);
  },
  decode(payload) {
    const { keyBits, icvBits } = algorithmLengths.decode(payload.subarray(ALGORITHM_NAME));
    const start = ALGORITHM_NAME + algorithmLengths.size;
    const name = Buffer.from(payload.subarray(0, ALGORITHM_NAME)).toString('ascii').replace(/\0.*$/s, '');
    return { name, key: payload.slice(start, start + keyBits / BITS_PER_BYTE), icvBits };
  },
};

/** XFRMA_* */
const xfrmAttributes = attributes({
  template: [5, bytes],
  aead: [18, aead],
  mark: [21, structure(struct({ value: 'u32', mask: 'u32' }))],
  interfaceId: [31, u32],
});

/** An ESP security association in transport mode. */
export interface XfrmStateSpec {
  readonly source: string;
  readonly destination: string;
  /** Security parameters index: identifies the association at its destination. */
  readonly spi: number;
  /** A number that policies refer to. It also tells whose association it is. */
  readonly requestId: number;
  readonly aead: Aead;
}

export interface XfrmState extends Omit<XfrmStateSpec, 'aead'> {
  /** Undefined for other kinds of algorithms. */
  readonly aead?: Aead | undefined;
  /** IPPROTO_*: 50 is ESP. */
  readonly protocol: number;
  readonly packets: number;
  readonly bytes: number;
  /** Seconds since the epoch. */
  readonly added: number;
  /** Packets that were forged or damaged. */
  readonly integrityErrors: number;
}

/** Sends the UDP packets of a pair of hosts through an ESP security association in transport mode. */
export interface XfrmPolicySpec {
  readonly direction: XfrmDirection;
  readonly source: string;
  readonly destination: string;
  /** UDP port of the destination. */
  readonly port: number;
  /** Only packets whose source port has these bits. */
  readonly sourcePort?: { readonly value: number; readonly mask: number } | undefined;
  /** Only packets with this mark. */
  readonly mark?: number | undefined;
  readonly spi: number;
  readonly requestId: number;
}

/** Policies of other programs may lack any of these. */
export interface XfrmPolicy extends Omit<XfrmPolicySpec, 'spi' | 'requestId'> {
  readonly spi?: number | undefined;
  readonly requestId?: number | undefined;
}

/** The packets that any program's policy selects, and what it does with them. */
export interface XfrmSelection {
  readonly direction: XfrmDirection;
  /** `protect` passes packets through IPsec, and `allow` exempts them. */
  readonly action: 'protect' | 'allow' | 'block';
  readonly source: Prefix;
  readonly destination: Prefix;
  /** IPPROTO_*, or 0 for all. */
  readonly protocol: number;
  /** A mask of 0 selects all ports. */
  readonly sourcePort: { readonly value: number; readonly mask: number };
  readonly destinationPort: { readonly value: number; readonly mask: number };
  /** The xfrm interface that the policy is limited to, or 0. */
  readonly interfaceId: number;
  /** That of the first template. */
  readonly requestId: number | undefined;
}

/** XFRM_POLICY_BLOCK and XFRM_USERPOLICY_BLOCK */
const BLOCK = 1;
const ALL_BITS = 0xffffffff;
const FULL_PORT = 0xffff;
const UDP = 17;
const hostPrefix: Readonly<Record<Family, number>> = { ipv4: 32, ipv6: 128 };

function addressIn(bytes: Uint8Array, family: Family): string {
  return formatAddress(family === 'ipv4' ? bytes.subarray(0, 4) : bytes);
}

export function encodeState(family: Family, state: XfrmStateSpec): Uint8Array {
  const header = stateHeader.encode({
    destination: parseAddress(state.destination),
    source: parseAddress(state.source),
    spi: state.spi,
    protocol: ESP,
    ...noLimits,
    requestId: state.requestId,
    family: familyNumber(family),
    mode: TRANSPORT,
  });
  return Buffer.concat([header, xfrmAttributes.encode({ aead: state.aead })]);
}

export function encodeStateKey(family: Family, { destination, spi }: Pick<XfrmStateSpec, 'destination' | 'spi'>) {
  return stateKey.encode({
    destination: parseAddress(destination),
    spi,
    family: familyNumber(family),
    protocol: ESP,
  });
}

export function decodeState(payload: Uint8Array): XfrmState {
  const header = stateHeader.decode(payload);
  const family = familyName(header.family);
  const { spi, requestId, protocol, integrityErrors } = header;
  return {
    source: addressIn(header.source, family),
    destination: addressIn(header.destination, family),
    spi,
    requestId,
    protocol,
    aead: xfrmAttributes.decode(payload.subarray(stateHeader.size)).aead,
    packets: Number(header.packets),
    bytes: Number(header.bytes),
    added: Number(header.added),
    integrityErrors,
  };
}

function selectorOf(family: Family, { source, destination, port, sourcePort }: XfrmPolicySpec) {
  return {
    selectorDestination: parseAddress(destination),
    selectorSource: parseAddress(source),
    destinationPort: port,
    destinationPortMask: FULL_PORT,
    sourcePort: sourcePort?.value,
    sourcePortMask: sourcePort?.mask,
    selectorFamily: familyNumber(family),
    destinationLength: hostPrefix[family],
    sourceLength: hostPrefix[family],
    selectorProtocol: UDP,
  };
}

const markOf = (value: number | undefined) => (value === undefined ? undefined : { value, mask: ALL_BITS });

export function encodePolicy(family: Family, policy: XfrmPolicySpec): Uint8Array {
  const { direction, source, destination, mark, spi, requestId } = policy;
  const header = policyHeader.encode({
    ...selectorOf(family, policy),
    ...noLimits,
    direction: directions.indexOf(direction),
  });
  const values = xfrmAttributes.encode({
    template: template.encode({
      destination: parseAddress(destination),
      spi,
      protocol: ESP,
      family: familyNumber(family),
      source: parseAddress(source),
      requestId,
      mode: TRANSPORT,
      authentication: ALL_ALGORITHMS,
      encryption: ALL_ALGORITHMS,
      compression: ALL_ALGORITHMS,
    }),
    mark: markOf(mark),
  });
  return Buffer.concat([header, values]);
}

export function encodePolicyKey(family: Family, policy: XfrmPolicySpec): Uint8Array {
  const key = policyKey.encode({ ...selectorOf(family, policy), direction: directions.indexOf(policy.direction) });
  return Buffer.concat([key, xfrmAttributes.encode({ mark: markOf(policy.mark) })]);
}

/** Returns undefined for the policy of a socket. */
export function decodePolicy(payload: Uint8Array): XfrmPolicy | undefined {
  const header = policyHeader.decode(payload);
  const family = familyName(header.selectorFamily);
  const direction = directions[header.direction];
  if (direction === undefined) return undefined;
  const { template: first, mark } = xfrmAttributes.decode(payload.subarray(policyHeader.size));
  const { spi, requestId } = first === undefined ? {} : template.decode(first);
  return {
    direction,
    source: addressIn(header.selectorSource, family),
    destination: addressIn(header.selectorDestination, family),
    port: header.destinationPort,
    ...(header.sourcePortMask !== 0 && { sourcePort: { value: header.sourcePort, mask: header.sourcePortMask } }),
    ...(mark && { mark: mark.value }),
    spi,
    requestId,
  };
}

/** Returns undefined for the policy of a socket. */
export function decodeSelection(payload: Uint8Array): XfrmSelection | undefined {
  const header = policyHeader.decode(payload);
  const direction = directions[header.direction];
  if (direction === undefined) return undefined;
  const family = familyName(header.selectorFamily);
  const { template: first, interfaceId = 0 } = xfrmAttributes.decode(payload.subarray(policyHeader.size));
  const unblocked = first === undefined ? 'allow' : 'protect';
  return {
    direction,
    action: header.action === BLOCK ? 'block' : unblocked,
    source: Prefix.of(addressIn(header.selectorSource, family), header.sourceLength),
    destination: Prefix.of(addressIn(header.selectorDestination, family), header.destinationLength),
    protocol: header.selectorProtocol,
    sourcePort: { value: header.sourcePort, mask: header.sourcePortMask },
    destinationPort: { value: header.destinationPort, mask: header.destinationPortMask },
    interfaceId,
    requestId: first && template.decode(first).requestId,
  };
}

/** struct xfrm_userpolicy_default */
export const defaultPolicies = struct({ in: 'u8', forward: 'u8', out: 'u8' });

export function decodeBlockedDirections(payload: Uint8Array): XfrmDirection[] {
  const actions = defaultPolicies.decode(payload);
  return directions.filter((direction) => actions[direction] === BLOCK);
}
