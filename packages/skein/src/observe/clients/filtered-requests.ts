/** Finds the requests that rp_filter drops. They leave no conntrack entry, so only a capture shows their addresses. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type FilterInstruction, formatAddress, type NetworkNamespace, PacketSocket } from '@skein/netlink';
import { reversePathDrops } from '../host/kernel.ts';

/** A client repeats its first SYN after a second. Nodes wait 4 s for each other's facts. */
const capture = { stepMs: 300, steps: 7, bufferBytes: 1 << 20, framesPerStep: 500 } as const;
/** A client that tries rarely does not make the finding come and go. */
const rememberedMs = 60_000;
const mostRemembered = 256;
/** Ethernet and the longest IPv4 header, and the ports. */
const snapLength = 14 + 60 + 4;

/** Offsets in linux/filter.h: SKF_AD_OFF for the frame's properties, and SKF_NET_OFF for its IP header. */
const [property, header] = [0xffff_f000, 0xfff0_0000];
const [loadWord, loadByte, loadByteAtX, headerLengthToX, and, ifEqual, end] = [
  0x20, 0x30, 0x50, 0xb1, 0x54, 0x15, 0x06,
];
/** Accepts IPv4 SYNs without ACK that are addressed to this host. */
const firstSyns: readonly FilterInstruction[] = [
  { code: loadWord, value: property },
  { code: ifEqual, value: 0x0800, jumpFalse: 9 },
  { code: loadWord, value: property + 4 },
  { code: ifEqual, value: 0, jumpFalse: 7 },
  { code: loadByte, value: header + 9 },
  { code: ifEqual, value: 6, jumpFalse: 5 },
  { code: headerLengthToX, value: header },
  { code: loadByteAtX, value: header + 13 },
  { code: and, value: 0x12 },
  { code: ifEqual, value: 0x02, jumpFalse: 1 },
  { code: end, value: snapLength },
  { code: end, value: 0 },
];

export interface Syn {
  readonly client: string;
  readonly destination: string;
  readonly port: number;
  /** Index of the link. */
  readonly arrival: number;
}

export type RepeatedSyn = Syn & { readonly attempts: number };

export class FilteredRequests {
  readonly #host: NetworkNamespace;
  /** The kernel's counter at the last look. */
  #drops = 0;
  /** Oldest first. BOUNDED by `mostRemembered`. */
  readonly #seen = new Map<string, RepeatedSyn & { readonly time: number }>();
  #capturing: Promise<void> | undefined;

  constructor(host: NetworkNamespace) {
    this.#host = host;
  }

  /** Captures for up to 2 s, and only if rp_filter has dropped a packet since the last call. */
  async read(isFiltered: (syn: Syn) => boolean): Promise<RepeatedSyn[]> {
    const [before, now] = [this.#drops, reversePathDrops(this.#host)];
    this.#drops = now;
    if (now > before) this.#capturing ??= this.#capture(isFiltered).finally(() => (this.#capturing = undefined));
    await this.#capturing;
    for (const [key, { time }] of this.#seen) if (time < performance.now() - rememberedMs) this.#seen.delete(key);
    return [...this.#seen.values()].filter(isFiltered);
  }

  async #capture(isFiltered: (syn: Syn) => boolean): Promise<void> {
    const { bufferBytes, steps, stepMs, framesPerStep } = capture;
    using socket = PacketSocket.open(this.#host, 'any', { filter: firstSyns, snapLength, bufferBytes });
    for (let step = 0; step < steps; step++) {
      await sleep(stepMs);
      const syns = socket.drain(framesPerStep).flatMap(({ data, index }) => synOf(data, index) ?? []);
      if (Math.max(...syns.filter(isFiltered).map((syn) => this.#count(syn))) > 1) return;
    }
  }

  #count(syn: Syn): number {
    const key = Object.values(syn).join();
    const attempts = (this.#seen.get(key)?.attempts ?? 0) + 1;
    this.#seen.delete(key);
    this.#seen.set(key, { ...syn, attempts, time: performance.now() });
    if (this.#seen.size > mostRemembered) this.#seen.delete(this.#seen.keys().next().value ?? '');
    return attempts;
  }
}

/** A frame of a tunnel starts with its IP header. An Ethernet frame to this host never starts with 0x45: that is multicast. */
function synOf(frame: Uint8Array, arrival: number): Syn | undefined {
  const packet = Buffer.from(frame[0] === 0x45 ? frame : frame.subarray(14));
  const ports = ((packet[0] ?? 0) & 0x0f) * 4;
  if (ports < 20 || packet.length < ports + 4) return undefined;
  const [client, destination] = [formatAddress(packet.subarray(12, 16)), formatAddress(packet.subarray(16, 20))];
  return { client, destination, port: packet.readUInt16BE(ports + 2), arrival };
}
