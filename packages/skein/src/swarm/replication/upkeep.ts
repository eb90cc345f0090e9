/** Keeps etcd's files small, and ends its space alarm. etcd's leader does that, because nobody can lead the swarm during an alarm. */
import { dirname } from 'node:path';
import { diskSpace, lackOf } from '../../base/host/disk-space.ts';
import { errorText, type Logger, SkeinError } from '../../base/index.ts';
import type { EtcdClient } from './etcd-client.ts';
import type { StatusResponse } from './gen/rpc_pb.js';
import type { Peers } from './peers.ts';

/** Pauses between rounds in milliseconds. etcd drops old revisions every five minutes. */
const pauseMs = { usual: 300_000, urgent: 15_000 } as const;
/** From this share of the quota, the history is dropped at once. */
const urgentShare = 0.8;
/** Further from the quota, a file is rewritten if half of it is unused, and at least this many bytes. */
const leastUnused = 32 * 1024 ** 2;

export interface UpkeepOptions {
  /** Of etcd's files. */
  readonly directory: string;
  readonly quotaBytes: number;
  readonly electionMs: number;
  readonly client: EtcdClient;
  readonly peers: Peers;
  readonly logger: Logger;
  /** The node IDs of the other managers. */
  readonly others: () => readonly string[];
  /** Called when etcd has a new file. */
  readonly onNewFile: () => void;
}

/** @returns the alarms of all members, such as `NOSPACE`. */
export const alarmsOf = ({ errors }: StatusResponse): string[] => [
  ...new Set(errors.flatMap((error) => /alarm:\s*(\w+)/.exec(error)?.[1] ?? [])),
];

const isFull = (status: StatusResponse): boolean => alarmsOf(status).includes('NOSPACE');
const leads = ({ leader, header }: StatusResponse): boolean => leader !== 0n && leader === header?.memberId;

export class Upkeep implements AsyncDisposable {
  readonly #options: UpkeepOptions;
  readonly #ended = new AbortController();
  /** After the last defragmentation. */
  #last = { revision: -1n, size: 0 };
  #round: Promise<void> | undefined;
  #roundEnded = performance.now() - pauseMs.urgent;

  constructor(options: UpkeepOptions) {
    this.#options = options;
  }

  /** Takes note of what etcd says, and begins a round in the background if one is due. */
  observe(status: StatusResponse): void {
    if (this.#round || !leads(status) || this.#ended.signal.aborted) return;
    if (performance.now() - this.#roundEnded < pauseMs[this.#isUrgent(status) ? 'urgent' : 'usual']) return;
    this.#round = this.#run(status)
      .catch((error: unknown) => {
        if (!this.#ended.signal.aborted)
          this.#options.logger.warn({ error: errorText(error) }, 'could not shrink etcd');
      })
      .finally(() => {
        this.#round = undefined;
        this.#roundEnded = performance.now();
      });
  }

  /** Rewrites this member's file if that is worth it. It answers nothing meanwhile, but votes. */
  async defragment(): Promise<void> {
    const { client, directory, logger, onNewFile } = this.#options;
    const { signal } = this.#ended;
    const status = await client.status(signal);
    const [size, used, revision] = [Number(status.dbSize), Number(status.dbSizeInUse), status.header?.revision ?? 0n];
    if (this.#isUrgent(status)) {
      // etcd counts freed pages only after further writes, so `used` does not tell what dropping the history gains.
      const mayShrink = isFull(status) || size - Math.min(used, this.#last.size) > size / 20;
      if (!mayShrink || revision === this.#last.revision) return;
      // On each member, because the call waits only for the one that gets it.
      await client.compact(revision, signal);
    } else if (size - used < Math.max(used, leastUnused)) return;
    const space = await diskSpace(dirname(directory));
    // etcd 3.4 crashes if the copy fails.
    if (lackOf({ ...space, free: space.free - used }, 'full'))
      throw new SkeinError('FailedPrecondition', `the disk has no room for a copy of etcd's ${used} bytes`);
    await client.defragment(signal);
    onNewFile();
    this.#last = { revision, size: Number((await client.status(signal)).dbSize) };
    logger.info({ before: size, after: this.#last.size }, 'defragmented etcd');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended.abort();
    await this.#round;
  }

  #isUrgent(status: StatusResponse): boolean {
    return isFull(status) || Number(status.dbSize) > urgentShare * this.#options.quotaBytes;
  }

  async #run(status: StatusResponse): Promise<void> {
    const { client, peers, others, electionMs, quotaBytes, logger } = this.#options;
    const { signal } = this.#ended;
    const reachable = others().filter((nodeId) => peers.heard(nodeId, electionMs));
    const isUrgent = this.#isUrgent(status);
    // While a manager is away, the swarm may need all others.
    if (!isUrgent && reachable.length < others().length) return;
    for (const nodeId of reachable) {
      await peers.ask(nodeId, { kind: 'defragment' }, signal).catch((error: unknown) => {
        // It may still be at work, so the next one waits, unless the swarm is about to stand still.
        if (!isUrgent) throw error;
        logger.warn({ nodeId, error: errorText(error) }, 'another manager could not shrink its etcd');
      });
      if (!leads(await client.status(signal))) return;
    }
    await this.defragment();
    const after = await client.status(signal);
    if (!isFull(after) || Number(after.dbSize) >= quotaBytes) return;
    await client.endSpaceAlarms(signal);
    logger.warn({ size: Number(after.dbSize), quotaBytes }, 'etcd had reached its quota, and accepts changes again');
  }
}
