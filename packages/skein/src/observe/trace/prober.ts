/** Sends probes from a container's own address, and measures the replies at its interface. */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type CapturedFrame,
  hasCode,
  NetworkNamespace,
  newProbeMarks,
  PacketSocket,
  type Probe,
  type ProbeMarks,
  ProbeSocket,
} from '@skein/netlink';
import { markedFrame } from './marked-frames.ts';

/** No program and no connection of the container uses these: they are above net.ipv4.ip_local_port_range. */
const firstSourcePort = 61_000;
const sourcePorts = 4_000;
const pollMs = 1;
/** Port for probes that ask no program. The kernel answers an ACK at any port. */
export const anyPort = 9;
/** Enough for the headers of a frame. */
const snapLength = 128;
/** 512 probes have different marks. */
const maximumProbes = 512;

/** The place from which probes are sent. */
export interface ProbeOrigin {
  /** nsfs file. */
  readonly networkNamespace: string;
  readonly interfaceName: string;
  /** Plain address. */
  readonly address: string;
}

export interface Question {
  readonly kind: 'syn' | 'ack';
  readonly address: string;
  readonly port: number;
  /** Of the IP packet, for `ack`. */
  readonly size?: number;
  /** For a size that the container has learned. */
  readonly usesPathMtu?: boolean;
}

export interface Reply {
  /** `unsent`: the container's own kernel refused the packet. */
  readonly kind: 'accepted' | 'reset' | 'none' | 'unsent';
  /** From the interface and back; microseconds. */
  readonly microseconds: number | null;
  /** Errno name, if `unsent`. */
  readonly error?: string | undefined;
}

interface Sent {
  readonly probe: Probe;
  /** Errno name, if the kernel has refused the packet. */
  readonly error: string | undefined;
}

export class Prober implements Disposable {
  readonly marks: ProbeMarks = newProbeMarks();
  readonly #opened = new DisposableStack();
  readonly #socket: ProbeSocket;
  readonly #capture: PacketSocket;
  /** By number of the probe, because several callers may wait at the same time. BOUNDED by `maximumProbes`. */
  readonly #kinds = new Map<number, Reply['kind']>();
  readonly #sent = new Map<number, bigint>();
  readonly #times = new Map<number, number>();
  #next = 0;

  /** @throws Error if the container has lost the interface or the address. */
  constructor(origin: ProbeOrigin) {
    using opened = new DisposableStack();
    using namespace = NetworkNamespace.open(origin.networkNamespace);
    const options = { marks: this.marks, snapLength, promiscuous: false };
    this.#capture = opened.use(PacketSocket.open(namespace, origin.interfaceName, options));
    this.#socket = opened.use(ProbeSocket.open(namespace, origin.address, this.marks));
    this.#opened = opened.move();
  }

  /** Sends all questions at once, and waits until all are answered or the time is over. */
  ask(questions: readonly Question[], timeoutMs: number): Promise<Reply[]> {
    return this.retransmit(questions, [timeoutMs]);
  }

  /**
   * Like `ask`, but sends the same packet again while it has no answer, as TCP does. A balancer leads it to the same task.
   * The time of a reply counts from the first packet.
   * @param waitsMs the time after each round.
   */
  async retransmit(questions: readonly Question[], waitsMs: readonly number[]): Promise<Reply[]> {
    const sent = questions.map((question) => this.#number(question));
    const silent = (): Sent[] => sent.filter((each) => this.#replyTo(each).kind === 'none');
    for (const [round, waitMs] of waitsMs.entries()) {
      if (round > 0) for (const { probe } of silent()) this.#send(probe);
      await this.#wait(() => silent().length === 0, waitMs);
    }
    return sent.map((each) => this.#replyTo(each));
  }

  /**
   * Like `ask`, but asks again with new packets, so that each reply has its own time. A late answer counts, too.
   * @param waitsMs the time after each round.
   * @param renew may change a question before it is repeated.
   */
  async insist(
    questions: readonly Question[],
    waitsMs: readonly number[],
    renew: (question: Question) => Question,
  ): Promise<Reply[]> {
    const all = questions.map((question) => ({ question, tries: [] as Sent[] }));
    const answerTo = ({ tries }: { tries: Sent[] }): Reply | undefined =>
      tries.map((each) => this.#replyTo(each)).find(({ kind }) => kind !== 'none');
    for (const [round, waitMs] of waitsMs.entries()) {
      for (const { question, tries } of all.filter((each) => !answerTo(each)))
        tries.push(this.#number(round === 0 ? question : renew(question)));
      await this.#wait(() => all.every(answerTo), waitMs);
    }
    return all.map((each) => answerTo(each) ?? { kind: 'none', microseconds: null });
  }

  /** Sends a question with the next number. */
  #number({ kind, address, port, size, usesPathMtu = false }: Question): Sent {
    const index = this.#next++;
    if (index >= maximumProbes) throw new RangeError(`a trace sends at most ${maximumProbes} probes`);
    const sourcePort = firstSourcePort + Math.floor(Math.random() * sourcePorts);
    const small: Probe = { index, kind, destination: address, destinationPort: port, sourcePort, usesPathMtu };
    const probe = size === undefined ? small : { ...small, size };
    return { probe, error: this.#send(probe) };
  }

  async #wait(isDone: () => boolean, timeoutMs: number): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    for (;;) {
      // A container that probes itself also receives the reset with which its own kernel ends an accepted probe.
      for (const { index, kind } of this.#socket.replies()) if (!this.#kinds.has(index)) this.#kinds.set(index, kind);
      if (isDone() || performance.now() > deadline) break;
      await sleep(pollMs);
    }
    this.#measure(this.#capture.drain());
  }

  #replyTo({ probe: { index }, error }: Sent): Reply {
    if (error !== undefined) return { kind: 'unsent', microseconds: null, error };
    return { kind: this.#kinds.get(index) ?? 'none', microseconds: this.#times.get(index) ?? null };
  }

  /** @returns the code of the error with which the kernel refused the packet. */
  #send(probe: Probe): string | undefined {
    try {
      this.#socket.send(probe);
      return undefined;
    } catch (error) {
      if (hasCode(error, 'EPERM', 'ENETUNREACH', 'EHOSTUNREACH', 'EMSGSIZE', 'EINVAL', 'EACCES', 'ENOBUFS')) {
        return (error as NodeJS.ErrnoException).code;
      }
      throw error;
    }
  }

  /** Notes the time between each probe and its first reply. */
  #measure(frames: readonly CapturedFrame[]): void {
    for (const frame of frames) {
      const marked = markedFrame(frame, this.marks);
      if (marked === undefined) continue;
      const { index, way } = marked;
      const begin = this.#sent.get(index);
      if (way === 'there') this.#sent.set(index, begin ?? frame.timestamp);
      else if (begin !== undefined && !this.#times.has(index))
        this.#times.set(index, Number((frame.timestamp - begin) / 1_000n));
    }
  }

  [Symbol.dispose](): void {
    this.#opened.dispose();
  }
}
