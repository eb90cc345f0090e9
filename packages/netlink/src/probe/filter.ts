/** Filters of sockets for marked probes, in classic BPF (linux/filter.h). */
import { SO_ATTACH_FILTER, SO_ATTACH_REUSEPORT_CBPF, SOL_SOCKET } from '../kernel/constants.ts';
import { address, setSocketOption } from '../kernel/libc.ts';
import { struct } from '../wire/struct.ts';
import { MARK_MASK, type ProbeMarks } from './marks.ts';

/** struct sock_filter */
const instruction = struct({ code: 'u16', jumpTrue: 'u8', jumpFalse: 'u8', value: 'u32' });
/** struct sock_fprog */
const program = struct({ length: 'u16', padding: 'u16', padding2: 'u32', instructions: 'u64' });

/** BPF_LD | BPF_W | BPF_ABS. A load beyond the end of the packet ends the program, and the packet is not taken. */
const LOAD_WORD = 0x20;
/** BPF_ALU | BPF_AND | BPF_K */
const AND = 0x54;
/** BPF_JMP | BPF_JEQ | BPF_K */
const JUMP_IF_EQUAL = 0x15;
/** BPF_RET | BPF_K */
const RETURN = 0x06;
const WHOLE_PACKET = 0xffff_ffff;

const [ethernet, ipv4, ipv6, udp, icmp, vxlan] = [14, 20, 40, 8, 8, 8];
/** Where the sequence number is in a TCP header. The acknowledgement number follows. */
const SEQUENCE = 4;

/** Offsets of TCP headers in an IP packet: plain, quoted by an ICMP error, and in a tunnel. */
const tcpHeaders = [
  ipv4,
  ipv6,
  ipv4 + icmp + ipv4,
  ipv6 + icmp + ipv6,
  ...[ipv4, ipv6].flatMap((outer) => [ipv4, ipv6].map((inner) => outer + udp + vxlan + ethernet + inner)),
];

/** Matches frames that contain a marked sequence or acknowledgement number. @param hasEthernet see `PacketSocket`. */
export const frameFilter = (marks: ProbeMarks, hasEthernet: boolean): Uint8Array =>
  filter(
    marks,
    tcpHeaders.flatMap((header) => {
      const sequence = (hasEthernet ? ethernet : 0) + header + SEQUENCE;
      return [sequence, sequence + 4];
    }),
  );

/** The same for a raw socket, whose packets begin with the IPv4 header, or with the TCP header for IPv6. */
export const rawFilter = (marks: ProbeMarks, isIpv6: boolean): Uint8Array => {
  const header = isIpv6 ? 0 : ipv4;
  return filter(marks, [header + SEQUENCE, header + SEQUENCE + 4]);
};

function filter({ base }: ProbeMarks, offsets: readonly number[]): Uint8Array {
  const ascending = [...new Set(offsets)].sort((left, right) => left - right);
  const steps = ascending.flatMap((offset, index) => {
    const instructionsToAccept = 3 * (ascending.length - index - 1) + 1;
    return [
      { code: LOAD_WORD, value: offset },
      { code: AND, value: MARK_MASK },
      { code: JUMP_IF_EQUAL, value: base, jumpTrue: instructionsToAccept },
    ];
  });
  const ends = [
    { code: RETURN, value: 0 },
    { code: RETURN, value: WHOLE_PACKET },
  ];
  return encodeFilter([...steps, ...ends]);
}

/** One instruction of classic BPF. Missing jumps are 0. */
export interface FilterInstruction {
  readonly code: number;
  readonly jumpTrue?: number;
  readonly jumpFalse?: number;
  readonly value: number;
}

export const encodeFilter = (steps: readonly FilterInstruction[]): Uint8Array =>
  Buffer.concat(steps.map((step) => instruction.encode(step)));

export const rejectAll = (): Uint8Array => encodeFilter([{ code: RETURN, value: 0 }]);

/** Sets the filter of a socket. */
export function attachFilter(fd: number, instructions: Uint8Array, option = SO_ATTACH_FILTER): void {
  const copy = new Uint8Array(new ArrayBuffer(instructions.length));
  copy.set(instructions);
  const length = copy.length / instruction.size;
  setSocketOption(fd, SOL_SOCKET, option, program.encode({ length, instructions: address(copy) }));
}

/** Two sockets can share a port. This filter gives all datagrams to the second. The kernel ignores it while there is only one. */
export function preferSecondSocket(fd: number): void {
  attachFilter(fd, encodeFilter([{ code: RETURN, value: 1 }]), SO_ATTACH_REUSEPORT_CBPF);
}
