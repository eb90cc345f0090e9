/** The loaded programs of one file that includes connections.h, and their maps. */
import { readFileSync } from 'node:fs';
import {
  attachToLink,
  type BpfMap,
  BpfObject,
  type BpfProgram,
  type LinkAttachment,
  type LinkTarget,
  NetworkNamespace,
  readSysctl,
  supportedAttachment,
} from '@skein/netlink';
import { errorText, ignoring, type Logger } from '../../../base/index.ts';
import { sweep } from '../../programs/index.ts';
import { decodeConnection } from './records.ts';

export interface ProgramOptions {
  /** With `off`, the programs only keep the connections and tasks that they have. */
  readonly mode: 'auto' | 'clsact' | 'off';
  readonly logger: Logger;
}

/** SLOTS of connections.h. So many closed connections stay in the table. */
const slots = 1 << 16;
const hourNs = 3_600_000_000_000n;
/** An idle connection lasts as long as in conntrack. */
const idleNs = { open: 5n * 24n * hourNs, halfClosed: hourNs } as const;
const sweepMs = 3_600_000;

export class LoadedPrograms implements Disposable {
  readonly #opened: DisposableStack;
  readonly #maps = new Map<string, BpfMap>();
  readonly #programs = new Map<string, BpfProgram>();
  readonly #attachment: LinkAttachment;

  /**
   * @param earlier an earlier daemon's program. Its maps of the names in `kept` are used instead of new ones, so their
   * layout must never change. A program has only the maps that it uses itself, and any other starts empty.
   * @throws Error if the programs are not built, or the kernel cannot run them.
   */
  constructor(
    path: string,
    { mode, logger }: ProgramOptions,
    earlier: BpfProgram | undefined,
    kept: readonly string[],
  ) {
    using opened = new DisposableStack();
    const object = new BpfObject(readFileSync(path));
    this.#attachment = mode === 'clsact' ? mode : supportedAttachment();
    const inherited = (earlier?.maps() ?? []).map((map) => opened.use(map));
    for (const name of object.mapNames) {
      const isKept = ['connections', 'ring', 'next_slot', ...kept].includes(name);
      const map = isKept ? inherited.find(({ spec }) => spec.name === name) : undefined;
      this.#maps.set(name, map ?? opened.use(object.createMap(name, name === 'connections' ? tableSize() : undefined)));
    }
    for (const map of inherited) if (this.#maps.get(map.spec.name) !== map) map[Symbol.dispose]();
    for (const name of object.programNames) this.#programs.set(name, opened.use(object.loadProgram(name, this.#maps)));
    const timer = setInterval(() => {
      forgetIdle(this.map('connections'), process.hrtime.bigint(), () => this.#opened.disposed).catch((error) =>
        logger.error({ error: errorText(error) }, 'cannot delete idle connections of the routing mesh'),
      );
    }, sweepMs).unref();
    opened.defer(() => clearInterval(timer));
    this.#opened = opened.move();
  }

  map(name: string): BpfMap {
    return named(this.#maps, name);
  }

  program(name: string): BpfProgram {
    return named(this.#programs, name);
  }

  attach(target: LinkTarget, name: string): void {
    attachToLink(target, this.program(name), this.#attachment);
  }

  /** Attached programs keep running, and keep their maps. */
  [Symbol.dispose](): void {
    this.#opened.dispose();
  }
}

/** Deletes connections whose ends have vanished without closing them. The programs delete all that have a slot. */
export function forgetIdle(connections: BpfMap, nowNs: bigint, isStopped: () => boolean): Promise<void> {
  const isOver = (value: Uint8Array | undefined): boolean => {
    if (value === undefined) return false;
    const { seenNs, hasSlot, isHalfClosed } = decodeConnection(value);
    return !hasSlot && nowNs - seenNs > (isHalfClosed ? idleNs.halfClosed : idleNs.open);
  };
  // The second look is for a packet that has arrived during the listing.
  return sweep(connections, (key, value) => isOver(value) && isOver(connections.get(key)), isStopped);
}

/** Room for as many open connections as conntrack has. The kernel chooses that number by the size of the memory. */
function tableSize(): number {
  using host = NetworkNamespace.current();
  const tracked = ignoring(['ENOENT'], () => Number(readSysctl(host, 'net.netfilter.nf_conntrack_max')));
  // 0 means no limit.
  return Math.min(tracked || 1 << 18, 1 << 22) + slots;
}

function named<T>(all: ReadonlyMap<string, T>, name: string): T {
  const found = all.get(name);
  if (found === undefined) throw new Error(`the BPF programs lack ${name}`);
  return found;
}
