/**
 * Captures the frames of a link in any namespace (AF_PACKET). The kernel queues copies of the frames as soon as the
 * socket is open. `drain` returns the queued frames without waiting; `frames` waits for more.
 */
import { closeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { ignoring, SystemError } from '../errors.ts';
import { AF_PACKET, MSG_DONTWAIT, MSG_TRUNC, SOCK_CLOEXEC, SOCK_NONBLOCK, SOCK_RAW } from '../kernel/constants.ts';
import {
  bind,
  closeOnError,
  getSocketOption,
  ioctl,
  receiveFrom,
  setReceiveBuffer,
  setSocketOption,
  socket,
} from '../kernel/libc.ts';
import { decodePacketAddress, packetAddress, SOCKADDR_LL_SIZE } from '../kernel/sockaddr.ts';
import type { NetworkNamespace } from '../namespace.ts';
import { attachFilter, encodeFilter, type FilterInstruction, frameFilter, rejectAll } from '../probe/filter.ts';
import type { ProbeMarks } from '../probe/marks.ts';
import type { Link } from '../route/link-spec.ts';
import { RouteSocket } from '../route/route-socket.ts';
import { littleEndian } from '../wire/struct.ts';

/** linux/if_ether.h */
const ETH_P_ALL = 0x0003;
/** linux/if_packet.h */
const SOL_PACKET = 263;
const PACKET_ADD_MEMBERSHIP = 1;
const PACKET_STATISTICS = 6;
const PACKET_MR_PROMISC = 1;
/** struct packet_mreq: int ifindex; unsigned short type, address length; unsigned char address[8] */
const PACKET_MREQ_SIZE = 16;
const PACKET_OUTGOING = 4;
/** asm-generic/sockios.h: returns the time of the last received frame as struct timespec */
const SIOCGSTAMPNS = 0x8907;
const TIMESPEC_SIZE = 16;
const ENODEV = 19;
const ETHERNET_HEADER = 14;

/** The largest frame: 64 KiB of payload (GSO) and headers. */
const MAX_FRAME = 65_536 + 256;
/** Receive buffer in bytes. BOUNDED: further frames are dropped and counted. */
const RECEIVE_BUFFER_BYTES = 8 * 1024 * 1024;
/** Frames read at once, so that a busy link does not block the event loop. */
const MAX_BATCH = 4096;
const POLL_INTERVAL_MS = 10;

export interface CapturedFrame {
  /** When the kernel saw the frame, in nanoseconds since 1970. */
  readonly timestamp: bigint;
  /** Index of the link. */
  readonly index: number;
  /** 'in' if the link received the frame, 'out' if it sent it. */
  readonly direction: 'in' | 'out';
  /**
   * The frame from its Ethernet header on, at most `snapLength` bytes. Packets of links without such headers, as those of
   * WireGuard, get one with empty addresses.
   */
  readonly data: Uint8Array;
  /** Length of the whole frame in bytes. */
  readonly length: number;
}

export interface CaptureOptions {
  /** Maximum number of bytes to capture of each frame. Default: all. */
  readonly snapLength?: number | undefined;
  /**
   * Promiscuous mode: capture frames for other stations, too. Default true, as in tcpdump. Without it, a bridge does
   * not show what it forwards between its ports. It has no effect with 'any'.
   */
  readonly promiscuous?: boolean | undefined;
  /** Capture only the packets of probes with these marks, also inside VXLAN. The kernel filters. */
  readonly marks?: ProbeMarks | undefined;
  /** Capture only the frames that this classic BPF program accepts, as `tcpdump -ddd` prints it. It replaces `marks`. */
  readonly filter?: readonly FilterInstruction[] | undefined;
  /** Room for frames that have not been read. The kernel doubles it for its own overhead. Default: 8 MiB. */
  readonly bufferBytes?: number | undefined;
}

export class PacketSocket implements Disposable {
  readonly #fd: number;
  readonly #buffer: Uint8Array;
  readonly #hasEthernet: boolean;
  #dropped = 0;
  #open = true;

  private constructor(fd: number, snapLength: number, hasEthernet: boolean) {
    this.#fd = fd;
    this.#buffer = new Uint8Array(Math.min(snapLength, MAX_FRAME));
    this.#hasEthernet = hasEthernet;
  }

  /**
   * Starts to capture. Equivalent to `tcpdump -i LINK`.
   * @param link a name, or 'any' for all links of the namespace.
   * @throws SystemError ENODEV if there is no such link.
   */
  static open(namespace: NetworkNamespace, link: string, options: CaptureOptions = {}): PacketSocket {
    const { index, mac } = link === 'any' ? { index: 0, mac: '' } : findLink(namespace, link);
    const hasEthernet = mac !== undefined;
    // With protocol 0, nothing is queued until bind has chosen the link.
    const fd = namespace.run(() => socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    closeOnError(fd, () => {
      setReceiveBuffer(fd, options.bufferBytes ?? RECEIVE_BUFFER_BYTES);
      enableTimestamps(fd);
      if (options.filter !== undefined) attachFilter(fd, encodeFilter(options.filter));
      else if (options.marks !== undefined) attachFilter(fd, frameFilter(options.marks, hasEthernet));
      bind(fd, packetAddress(index, ETH_P_ALL), `capture on ${link}`);
      if (index !== 0 && options.promiscuous !== false) setPromiscuous(fd, index);
    });
    return new PacketSocket(fd, options.snapLength ?? MAX_FRAME, hasEthernet);
  }

  /** Returns the frames that have arrived, at most `limit`, without waiting. */
  drain(limit = MAX_BATCH): CapturedFrame[] {
    if (!this.#open) throw new TypeError('the capture is closed');
    const frames: CapturedFrame[] = [];
    while (frames.length < limit) {
      const frame = this.#receive();
      if (frame === undefined) break;
      frames.push(frame);
    }
    return frames;
  }

  #receive(): CapturedFrame | undefined {
    const address = new Uint8Array(SOCKADDR_LL_SIZE);
    // The kernel reports once that the link went down (packet(7)). The capture continues when it is up again.
    return ignoring(['EAGAIN', 'ENETDOWN'], () => {
      const length = receiveFrom(this.#fd, this.#buffer, MSG_DONTWAIT | MSG_TRUNC, address);
      const { index, packetType, protocol } = decodePacketAddress(address);
      const data = this.#buffer.slice(0, Math.min(length, this.#buffer.length));
      const direction = packetType === PACKET_OUTGOING ? 'out' : 'in';
      const common = { timestamp: this.#timestamp(), index, direction } as const;
      if (this.#hasEthernet) return { ...common, data, length };
      const header = new Uint8Array(ETHERNET_HEADER);
      new DataView(header.buffer).setUint16(ETHERNET_HEADER - 2, protocol);
      return { ...common, data: Buffer.concat([header, data]), length: header.length + length };
    });
  }

  #timestamp(): bigint {
    const timespec = new Uint8Array(TIMESPEC_SIZE);
    ioctl(this.#fd, SIOCGSTAMPNS, timespec, 'time of a frame');
    const view = new DataView(timespec.buffer);
    return view.getBigInt64(0, littleEndian) * 1_000_000_000n + view.getBigInt64(8, littleEndian);
  }

  /** Yields frames within 10 ms of their arrival, until the signal is aborted or the capture is closed. */
  async *frames(signal: AbortSignal): AsyncGenerator<CapturedFrame, void, undefined> {
    while (this.#open && !signal.aborted) {
      const batch = this.drain();
      yield* batch;
      if (batch.length === 0) await pause(signal);
    }
  }

  /** Replaces the filter. Frames that have arrived stay. */
  setFilter(filter: readonly FilterInstruction[]): void {
    if (this.#open) attachFilter(this.#fd, encodeFilter(filter));
  }

  /** Takes no further frames. Those that have arrived can still be read. */
  stop(): void {
    if (this.#open) attachFilter(this.#fd, rejectAll());
  }

  /** Number of frames that the kernel dropped because they were not read in time. */
  get dropped(): number {
    if (this.#open) {
      // struct tpacket_stats { tp_packets; tp_drops }: reading it resets the kernel's counters.
      const statistics = getSocketOption(this.#fd, SOL_PACKET, PACKET_STATISTICS, 8);
      this.#dropped += new DataView(statistics.buffer, statistics.byteOffset).getUint32(4, littleEndian);
    }
    return this.#dropped;
  }

  /** Ends the capture. Safe to call again. */
  [Symbol.dispose](): void {
    if (!this.#open) return;
    this.#open = false;
    closeSync(this.#fd);
  }
}

/**
 * Makes the kernel record the time of each frame. It starts with the first request, which fails because there is no
 * frame yet.
 */
function enableTimestamps(fd: number): void {
  ignoring(['ENOENT'], () => ioctl(fd, SIOCGSTAMPNS, new Uint8Array(TIMESPEC_SIZE), 'time of a frame'));
}

/** Enables promiscuous mode. The kernel disables it when the socket is closed. */
function setPromiscuous(fd: number, index: number): void {
  const request = new DataView(new ArrayBuffer(PACKET_MREQ_SIZE));
  request.setInt32(0, index, littleEndian);
  request.setUint16(4, PACKET_MR_PROMISC, littleEndian);
  setSocketOption(fd, SOL_PACKET, PACKET_ADD_MEMBERSHIP, new Uint8Array(request.buffer));
}

function findLink(namespace: NetworkNamespace, name: string): Link {
  using routes = RouteSocket.open(namespace);
  const link = routes.links.get(name);
  if (!link) throw new SystemError(`capture on ${name}`, ENODEV);
  return link;
}

/** Waits for the next poll. An abort ends the wait early, without an error. */
async function pause(signal: AbortSignal): Promise<void> {
  try {
    await sleep(POLL_INTERVAL_MS, undefined, { signal });
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
