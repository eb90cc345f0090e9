import { type ChildProcess, spawn } from 'node:child_process';
import { constants, existsSync, statSync } from 'node:fs';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { getPriority } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { processFile, signalProcess } from '../../base/host/processes.ts';
import { backoffMs, errorText, isDiskFull, type Logger, paces } from '../../base/index.ts';
import { namesIn } from '../../base/state/index.ts';
import { peerSocket, peerUrl } from './etcd-client.ts';
import { environment, findEtcd } from './etcd-program.ts';
import type { SocketDirectory } from './sockets.ts';
import { heartbeatMs } from './timing.ts';

/** The socket on which etcd answers its own manager. */
export const clientSocket = 'client:2379';
/** Time for etcd to end after SIGTERM, and after SIGKILL. In milliseconds. */
const stopTimeoutMs = 3_000;
const killTimeoutMs = 5_000;
/** A run of this length ends a series of failures. */
const stableMs = 10_000;
/** Lines of etcd's log that explain its end. */
const rememberedLines = 5;
/** The lines of a Go program's stack trace, which would displace its error. */
const stackLine = /^(?:$|\t|goroutine |created by |\S+\(.*\)$)/;
/** etcd's API has no event for this (raft/node.go). */
const leaderLine = /raft\.node: \w+ (?:elected|changed|lost) leader/;
/**
 * Changes between two snapshots. A snapshot is the only file that etcd creates without space allocated in advance. So after it
 * has ended on a full disk, it runs with fewer snapshots, and needs more memory.
 */
const snapshotCount = { usual: 5_000, onFullDisk: 100_000 } as const;
/** etcd server/wal: SegmentSizeBytes. */
const logBytes = 64_000_000;
export const defaultQuotaBytes = 8 * 1024 ** 3;

const settings = [
  ['--pre-vote', true],
  // The leader checks the majority itself. etcd would refuse any new manager while one is dead.
  ['--strict-reconfig-check', false],
  ['--auto-compaction-mode', 'revision'],
  ['--auto-compaction-retention', 1_000],
  ['--max-txn-ops', 10_000],
  ['--max-request-bytes', 8 * 1024 * 1024],
  // The log makes writes safe. Ten looks a second at the database would only cost an idle manager CPU time.
  ['--backend-batch-interval', '1s'],
  ['--logger', 'zap'],
  ['--log-outputs', 'stderr'],
  ['--log-level', 'info'],
];

/** How a member without data begins. With data, etcd ignores it. */
export interface EtcdBeginning {
  /** `new`: a cluster of this member alone. `existing`: a member that others have added. */
  readonly state: 'new' | 'existing';
  readonly managers: readonly string[];
  /** Makes this member the only one, with what it knows to be committed. */
  readonly force?: boolean;
}

export interface EtcdProcessOptions {
  /** For data and the process ID. */
  readonly directory: string;
  readonly sockets: SocketDirectory;
  readonly nodeId: string;
  /** Least silence after which a follower calls an election, in milliseconds. etcd waits for up to twice as long. */
  readonly electionMs: number;
  readonly heartbeatMs?: number;
  /** Size of the database from which etcd refuses writes. */
  readonly quotaBytes?: number;
  readonly logger: Logger;
  /** Called when etcd ended by itself, with the number of times this happened in a row. */
  readonly onExit: (times: number, reason: string) => void;
  /** Called when one of etcd's files may lack space to grow. */
  readonly onNewFile?: () => void;
  /** Called when etcd has found, changed or lost its leader. */
  readonly onNewLeader?: () => void;
}

/** Keeps an etcd running until disposal. */
export class EtcdProcess implements AsyncDisposable {
  readonly #options: EtcdProcessOptions;
  readonly #ended = new AbortController();
  readonly #running: Promise<void>;
  #child: ChildProcess | undefined;
  #started = 0;
  #lastExit: { readonly times: number; readonly reason: string } | undefined;

  constructor(options: EtcdProcessOptions, beginning: EtcdBeginning) {
    this.#options = options;
    this.#running = this.#run(beginning);
  }

  /** Undefined between two runs. */
  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /** Why etcd ended last, while it keeps ending. */
  get failure(): string | undefined {
    const isStable = this.#child !== undefined && performance.now() - this.#started > stableMs;
    return this.#lastExit && this.#lastExit.times > 1 && !isStable ? this.#lastExit.reason : undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended.abort();
    const child = this.#child;
    child?.kill('SIGTERM');
    const kill = setTimeout(() => child?.kill('SIGKILL'), stopTimeoutMs);
    await this.#running;
    clearTimeout(kill);
  }

  async #run(beginning: EtcdBeginning): Promise<void> {
    const { logger, directory, onExit } = this.#options;
    await killStray(directory).catch((error: unknown) =>
      logger.error({ error: errorText(error) }, 'could not stop the etcd of an earlier run'),
    );
    for (let times = 0; !this.#ended.signal.aborted;) {
      this.#started = performance.now();
      const reason = await this.#runOnce(beginning).catch(errorText);
      this.#child = undefined;
      if (this.#ended.signal.aborted) return;
      times = performance.now() - this.#started > stableMs ? 1 : times + 1;
      this.#lastExit = { times, reason };
      logger.error({ reason, times }, 'etcd has ended and is started again');
      onExit(times, reason);
      const pause = backoffMs(paces.urgent, times);
      await sleep(pause, undefined, { signal: this.#ended.signal }).catch(() => undefined);
    }
  }

  /** @returns why etcd ended. */
  async #runOnce(beginning: EtcdBeginning): Promise<string> {
    const { directory, sockets, nodeId, logger } = this.#options;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    // A killed etcd leaves its sockets behind, and the next one does not replace them.
    for (const name of [clientSocket, peerSocket(nodeId)]) await rm(join(sockets.path, name), { force: true });
    const path = findEtcd();
    if (!path) return 'etcd is not installed';
    if (this.#ended.signal.aborted) return 'stopped';
    const lackedSpace = isDiskFull(this.#lastExit?.reason ?? '');
    const snapshots = `--snapshot-count=${lackedSpace ? snapshotCount.onFullDisk : snapshotCount.usual}`;
    // etcd gets the daemon's priority, which other children do not inherit.
    const child = spawn(
      'nice',
      ['-n', String(Math.min(getPriority(), 0)), path, ...parameters(this.#options, beginning), snapshots],
      {
        cwd: sockets.path,
        env: environment,
        stdio: ['ignore', 'ignore', 'pipe'],
      },
    );
    this.#child = child;
    const lines: string[] = [];
    const log = createInterface({ input: child.stderr });
    log.on('error', (error) => logger.warn({ error: error.message }, 'cannot read the log of etcd'));
    log.on('line', (line) => {
      logger.debug({ etcd: line }, 'etcd');
      if (leaderLine.test(line)) this.#options.onNewLeader?.();
      if (stackLine.test(line) || line.startsWith('{"level":"info"')) return;
      // At its start, etcd frees the rest of its log, and another writer may take that. It logs a line before its first write.
      if (lackedSpace && performance.now() - this.#started < stableMs) this.#options.onNewFile?.();
      lines.push([...line.matchAll(/"(?:msg|error)":"([^"]*)/g)].map(([, text]) => text).join(': ') || line);
      if (lines.length > rememberedLines) lines.shift();
    });
    const ended = new Promise<string>((resolve) => {
      child.once('error', (error) => resolve(error.message));
      child.once('close', (code, signal) => resolve(`${signal ?? `exit code ${code}`}: ${lines.join('; ')}`));
    });
    if (child.pid !== undefined)
      // In place, because a full disk may not give the block back.
      await writeFile(pidFile(directory), String(child.pid).padEnd(10), {
        flag: constants.O_WRONLY | constants.O_CREAT,
      }).catch((error: unknown) =>
        logger.error(
          { error: errorText(error) },
          'cannot store the process ID of etcd, which runs on if skeind is killed',
        ),
      );
    return await ended;
  }
}

const dataDirectory = (directory: string): string => join(directory, 'data');
const pidFile = (directory: string): string => join(directory, 'pid');

/** @returns the files that need new space to grow: the database, and a log that has lost the space that etcd had allocated. */
export function growingFiles(directory: string): string[] {
  const member = join(dataDirectory(directory), 'member');
  const logs = namesIn(join(member, 'wal')).filter((name) => name.endsWith('.wal'));
  const last = logs
    .sort()
    .slice(-1)
    .map((name) => join(member, 'wal', name));
  return [join(member, 'snap/db'), ...last.filter((path) => statSync(path).size < logBytes)];
}

/** @returns whether there is data of a member, which a backup may lack. */
export const hasEtcdData = (directory: string): boolean => existsSync(join(dataDirectory(directory), 'member'));

/** Deletes a member's data, so that it can begin again. Its etcd must have ended. */
export async function removeEtcdData(directory: string): Promise<void> {
  await killStray(directory);
  await rm(directory, { recursive: true, force: true });
}

function parameters(options: EtcdProcessOptions, beginning: EtcdBeginning): string[] {
  const { directory, nodeId, electionMs, quotaBytes = defaultQuotaBytes } = options;
  const members = beginning.managers.map((id) => `${id}=${peerUrl(id)}`).join(',');
  const all = [
    ...settings,
    ['--heartbeat-interval', options.heartbeatMs ?? heartbeatMs.shortest],
    ['--election-timeout', electionMs],
    ['--quota-backend-bytes', quotaBytes],
    ['--name', nodeId],
    ['--data-dir', dataDirectory(directory)],
    ['--listen-peer-urls', peerUrl(nodeId)],
    ['--initial-advertise-peer-urls', peerUrl(nodeId)],
    ['--listen-client-urls', `unix://${clientSocket}`],
    ['--advertise-client-urls', `unix://${clientSocket}`],
    ['--initial-cluster', members],
    ['--initial-cluster-state', beginning.state],
    ['--force-new-cluster', beginning.force === true],
  ];
  return all.map(([name, value]) => `${name}=${value}`);
}

/** Kills the etcd that a killed daemon left running. */
export async function killStray(directory: string): Promise<void> {
  const pid = Number(await readFile(pidFile(directory), 'utf8').catch(() => ''));
  if (!pid) return;
  const runs = () => processFile(pid, 'cmdline').includes(`--data-dir=${dataDirectory(directory)}`);
  for (const deadline = performance.now() + killTimeoutMs; runs(); await sleep(20)) {
    if (performance.now() > deadline) throw new Error(`process ${pid} does not end`);
    signalProcess(pid, 'SIGKILL');
  }
  await rm(pidFile(directory), { force: true });
}
