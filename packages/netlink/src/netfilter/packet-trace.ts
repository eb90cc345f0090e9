/** Reports which firewall rules a packet meets (linux/netfilter/nf_tables.h, nft monitor trace). */
import { closeSync } from 'node:fs';
import { hasCode } from '../errors.ts';
import { AF_NETLINK, MSG_DONTWAIT, SOCK_CLOEXEC, SOCK_NONBLOCK, SOCK_RAW } from '../kernel/constants.ts';
import { bind, closeOnError, receive, setReceiveBuffer, setSocketOption, socket } from '../kernel/libc.ts';
import { netlinkAddress } from '../kernel/sockaddr.ts';
import type { NetworkNamespace } from '../namespace.ts';
import type { NftFamily } from '../nftables/schema.ts';
import { NETLINK_NETFILTER, SOL_NETLINK } from '../route/connection.ts';
import { attributes, be32, bytes, nested, string } from '../wire/attributes.ts';
import { decodeMessages } from '../wire/message.ts';
import { messageType, nfgenmsg } from './nfnetlink.ts';

const NETLINK_ADD_MEMBERSHIP = 1;
/** NFNLGRP_NFTRACE, linux/netfilter/nfnetlink.h */
const TRACE_GROUP = 9;
const NFT_MSG_TRACE = 17;
/** enum nft_trace_types */
const kinds = { 1: 'policy', 2: 'return', 3: 'rule' } as const;
/** enum nft_verdicts and NF_*, as unsigned numbers */
const verdicts: Readonly<Record<number, string>> = {
  0: 'drop',
  1: 'accept',
  4294967295: 'continue',
  4294967293: 'jump',
  4294967292: 'goto',
  4294967291: 'return',
};
/** NFTA_TRACE_* */
const traceAttributes = attributes({
  table: [1, string],
  chain: [2, string],
  handle: [3, bytes],
  kind: [4, be32],
  verdict: [5, nested(attributes({ code: [1, be32] }))],
  id: [6, be32],
  transportHeader: [9, bytes],
  policy: [16, be32],
});
/** NFPROTO_*, linux/netfilter.h */
const families: Readonly<Record<number, NftFamily>> = {
  1: 'inet',
  2: 'ip',
  3: 'arp',
  5: 'netdev',
  7: 'bridge',
  10: 'ip6',
};
const RECEIVE_BUFFER_BYTES = 1024 * 1024;
const MAX_DATAGRAM = 65_536;

/** A step of a packet through the rules. */
export interface PacketTraceStep {
  readonly family: NftFamily;
  readonly table: string;
  readonly chain: string;
  /** `policy`: the packet reached the end of a base chain. */
  readonly kind: 'policy' | 'return' | 'rule';
  /** Handle of the rule. */
  readonly handle: number | undefined;
  /** `drop`, `accept`, `continue`, `jump`, `goto`, `return`; others as numbers. */
  readonly verdict: string;
  /** The same for all steps of a packet. */
  readonly packet: number;
}

/** The steps of all packets in a namespace for which a rule has set `meta nftrace`. */
export class PacketTrace implements Disposable {
  readonly #fd: number;
  #open = true;

  private constructor(fd: number) {
    this.#fd = fd;
  }

  /** Starts to listen. Equivalent to `nft monitor trace`. */
  static open(namespace?: NetworkNamespace): PacketTrace {
    const create = () => socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_NETFILTER);
    const fd = namespace ? namespace.run(create) : create();
    closeOnError(fd, () => {
      setReceiveBuffer(fd, RECEIVE_BUFFER_BYTES);
      bind(fd, netlinkAddress(0), 'listen to traced packets');
      setSocketOption(fd, SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, TRACE_GROUP);
    });
    return new PacketTrace(fd);
  }

  /** Returns the steps since the last call, without waiting. Some are missing if the kernel's queue was full. */
  drain(): PacketTraceStep[] {
    const buffer = new Uint8Array(MAX_DATAGRAM);
    const steps: PacketTraceStep[] = [];
    for (;;) {
      try {
        const datagram = buffer.subarray(0, receive(this.#fd, buffer, MSG_DONTWAIT));
        for (const { type, payload } of decodeMessages(datagram)) {
          if (type === messageType('nftables', NFT_MSG_TRACE)) steps.push(decode(payload));
        }
      } catch (error) {
        if (hasCode(error, 'EAGAIN')) return steps;
        if (!hasCode(error, 'ENOBUFS')) throw error;
      }
    }
  }

  /** Safe to call again. */
  [Symbol.dispose](): void {
    if (!this.#open) return;
    this.#open = false;
    closeSync(this.#fd);
  }
}

function decode(payload: Uint8Array): PacketTraceStep {
  const { family } = nfgenmsg.decode(payload);
  const step = traceAttributes.decode(payload.subarray(nfgenmsg.size));
  const kind = kinds[(step.kind ?? 3) as keyof typeof kinds] ?? 'rule';
  const code = (kind === 'policy' ? step.policy : step.verdict?.code) ?? 0;
  return {
    family: families[family] ?? 'inet',
    table: step.table ?? '',
    chain: step.chain ?? '',
    kind,
    handle: step.handle && Number(Buffer.from(step.handle).readBigUInt64BE()),
    verdict: verdicts[code] ?? String(code),
    packet: step.id ?? 0,
  };
}
