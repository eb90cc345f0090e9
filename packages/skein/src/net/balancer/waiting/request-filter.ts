/** A filter in classic BPF (linux/filter.h) for the SYNs that a namespace gets for some addresses or ports. Pure. */
import type { FilterInstruction } from '@skein/netlink';

/** BPF_LD | BPF_ABS for a byte, 16 bits and 32 bits; BPF_JMP | BPF_JEQ; BPF_JMP | BPF_JA; BPF_ALU | BPF_AND; BPF_RET. */
const [LOAD_BYTE, LOAD_HALF, LOAD_WORD, IF_EQUAL, JUMP, AND, RETURN] = [0x30, 0x28, 0x20, 0x15, 0x05, 0x54, 0x06];
/** SKF_AD_OFF + SKF_AD_PKTTYPE. The type is 0 for a frame to the link's own address. */
const PACKET_TYPE = 0xffff_f004;
const [ETHERNET, TCP, SYN, SYN_RST_ACK] = [14, 6, 0x02, 0x16];
/** A filter has at most 4,096 instructions, and takes memory of its socket. Further clients wait for their own repetition. */
const mostValues = 500;

/** Offsets in the IP header. `address` is that of the last 16 bits of the destination. */
const families = [
  { type: 0x0800, protocol: 9, address: 18, size: 20 },
  { type: 0x86dd, protocol: 6, address: 38, size: 40 },
] as const;

const reject: FilterInstruction = { code: RETURN, value: 0 };
const accept: FilterInstruction = { code: RETURN, value: 0xffff };
const require = (value: number): FilterInstruction[] => [{ code: IF_EQUAL, jumpTrue: 1, value }, reject];

/** @param values destination ports, or the last 16 bits of destination addresses. */
export function requestFilter(kind: 'addresses' | 'ports', values: readonly number[]): FilterInstruction[] {
  const ofFamily = ({ type, protocol, address, size }: (typeof families)[number]): FilterInstruction[] => [
    ...require(type),
    { code: LOAD_BYTE, value: ETHERNET + protocol },
    ...require(TCP),
    { code: LOAD_BYTE, value: ETHERNET + size + 13 },
    { code: AND, value: SYN_RST_ACK },
    ...require(SYN),
    { code: LOAD_HALF, value: ETHERNET + (kind === 'ports' ? size + 2 : address) },
  ];
  const [ipv4, ipv6] = [ofFamily(families[0]), ofFamily(families[1])];
  return [
    { code: LOAD_WORD, value: PACKET_TYPE },
    ...require(0),
    { code: LOAD_HALF, value: ETHERNET - 2 },
    { code: IF_EQUAL, jumpTrue: ipv4.length + 1, value: families[1].type },
    ...ipv4,
    { code: JUMP, value: ipv6.length },
    ...ipv6,
    ...values.slice(0, mostValues).flatMap((value) => [{ code: IF_EQUAL, jumpFalse: 1, value }, accept]),
    reject,
  ];
}
