/** The kernel's reasons for dropping marked packets. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { attachRawTracepoint, type BpfMap, BpfObject, Btf, type ProbeMarks } from '@skein/netlink';

/** It is next to this file, both in the source tree and in the bundle. */
const objectPath = fileURLToPath(new URL('./drops.bpf.o', import.meta.url));
/** A set of marks has the same upper 22 bits. */
const markMask = 0xffff_fc00;
/** The normal end of a packet, which the tracepoint also reports on some kernels. */
const notDropped = new Set(['SKB_NOT_DROPPED_YET', 'SKB_CONSUMED']);

/** The details of the running kernel that drops.bpf.c needs. */
interface Kernel {
  readonly offsets: readonly number[];
  readonly reasons: ReadonlyMap<number, string>;
}

let kernel: Kernel | undefined;

/** The beginning of struct settings. */
export const offsetsOf = (types: Pick<Btf, 'offset'>): number[] => [
  types.offset('sk_buff', 'head'),
  types.offset('sk_buff', 'network_header'),
  types.offset('sk_buff', 'dev'),
  types.offset('net_device', 'nd_net'),
  types.offset('net_device', 'ifindex'),
  types.offset('net', 'ns') + types.offset('ns_common', 'inum'),
];

/** struct settings */
export function settingsValue(offsets: readonly number[], mark: number): Uint8Array {
  const numbers = Buffer.from(new Uint32Array([...offsets, 0, 0]).buffer);
  numbers.writeUInt32BE(mark, numbers.length - 8);
  numbers.writeUInt32BE(markMask, numbers.length - 4);
  return numbers;
}

/** struct drop */
export function decodeDrop(key: Uint8Array): { reason: number; namespace: number; link: number } {
  const [reason = 0, namespace = 0, link = 0] = new Uint32Array(key.slice().buffer);
  return { reason, namespace, link };
}

/** @throws BtfError if the kernel has no types. */
function readKernel(): Kernel {
  const types = Btf.ofKernel();
  return { offsets: offsetsOf(types), reasons: types.enumNames('skb_drop_reason') };
}

/** A dropped packet. */
export interface KernelDrop {
  /** `NETFILTER_DROP`, or a number that this kernel does not name. */
  readonly reason: string;
  /** Inode of the network namespace, and index of the link in it. */
  readonly namespace: number;
  readonly link: number;
}

export class DropWatch implements Disposable {
  readonly #opened: DisposableStack;
  readonly #drops: BpfMap;
  readonly #reasons: ReadonlyMap<number, string>;

  /** @throws Error if the kernel does not support it: before Linux 5.17, or without BTF. */
  constructor(marks: ProbeMarks) {
    kernel ??= readKernel();
    this.#reasons = kernel.reasons;
    using opened = new DisposableStack();
    const object = new BpfObject(readFileSync(objectPath));
    const settings = opened.use(object.createMap('settings'));
    this.#drops = opened.use(object.createMap('drops'));
    settings.set(new Uint8Array(4), settingsValue(kernel.offsets, marks.base));
    const maps = new Map(Object.entries({ settings, drops: this.#drops }));
    const program = opened.use(object.loadProgram('skein_drops', maps, 'raw-tracepoint'));
    opened.use(attachRawTracepoint('kfree_skb', program));
    this.#opened = opened.move();
  }

  /** @returns the drops since the start, each kind once. */
  read(): KernelDrop[] {
    return this.#drops.entries().flatMap(([key]) => {
      const { reason, namespace, link } = decodeDrop(key);
      const name = this.#reasons.get(reason) ?? String(reason);
      return notDropped.has(name) ? [] : [{ reason: name.replace('SKB_DROP_REASON_', ''), namespace, link }];
    });
  }

  [Symbol.dispose](): void {
    this.#opened.dispose();
  }
}
