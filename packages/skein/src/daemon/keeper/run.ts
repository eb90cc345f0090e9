/** `skein keeper`: the keeper while its daemon is away. It imports single files, because whole folders would double its size. */
import { rmSync, writeSync } from 'node:fs';
import { createServer, Socket } from 'node:net';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { nameProcess } from '../../base/host/processes.ts';
import { createLogger, errorText, ignoring, type Logger, SerialQueue } from '../../base/index.ts';
import { layoutOf } from '../../base/state/layout.ts';
import { KeeperOutput } from '../../runtime/container/process/keeper-output.ts';
import {
  descriptors,
  type KeeperRecord,
  keeperFiles,
  noRestart,
  readRecord,
  removeSocket,
  sideNames,
} from './files.ts';
import { GossipProcess } from './gossip-process.ts';
import { Refusals } from './refusals.ts';

/** Clients of the API wait this long after the daemon's end, and then only while another one starts. In milliseconds. */
const patienceMs = 60_000;
const checkIntervalMs = 100;

/** Runs until another keeper or a signal ends it, or until nothing is left to keep. Then it ends the process. */
export async function runKeeper([dataRoot = '', execRoot = '']: readonly string[]): Promise<never> {
  nameProcess('skein-keeper');
  const logger = createLogger('info');
  // The socket would lose its identity with this process.
  process.on('uncaughtException', (error) => logger.error({ err: error }, 'the keeper failed, and continues'));
  const reason = await new KeeperRun(dataRoot, execRoot, logger).run();
  logger.info({ pid: process.pid, reason }, 'the keeper ends');
  process.exit(0);
}

/** Tells the daemon that the keeper is ready. A failed `parent.write` would discard the daemon's unread request. */
function answer(parent: Socket): void {
  // The daemon may have crashed, or could not wait any longer.
  if (!parent.destroyed) ignoring(['EPIPE'], () => writeSync(descriptors.parent, '\n'));
}

class KeeperRun {
  readonly #execRoot: string;
  readonly #logger: Logger;
  readonly #output: KeeperOutput;
  readonly #gossip: GossipProcess;
  readonly #refusals: Refusals[];
  /** Starting daemons, and whether each has asked for the output. BOUNDED by the processes of root. */
  readonly #daemons = new Map<Socket, boolean>();
  /** When the daemon that started this keeper was gone, as `performance.now()`. */
  #leftMs: number | undefined;
  #patienceMs = patienceMs;
  #signal: string | undefined;
  readonly #steps = new SerialQueue('the keeper');

  constructor(dataRoot: string, execRoot: string, logger: Logger) {
    const { containers } = layoutOf(dataRoot);
    this.#execRoot = execRoot;
    this.#logger = logger;
    this.#output = new KeeperOutput({ stateDirectory: containers, runDirectory: `${execRoot}/containers`, logger });
    this.#gossip = new GossipProcess(dataRoot, execRoot, logger);
    const record = readRecord(execRoot);
    // Another keeper's record says nothing about this one's descriptors.
    const sides = record?.pid === process.pid ? sideNames.filter((name) => name in (record.sides ?? {})) : [];
    this.#refusals = ['api' as const, ...sides].map((name) => new Refusals(descriptors[name], logger));
  }

  /** @returns why it has ended. */
  async run(): Promise<string> {
    process.on('SIGTERM', (signal) => (this.#signal = signal));
    this.#followParent();
    createServer((daemon) => this.#followDaemon(daemon)).listen({ fd: descriptors.control });
    for (;;) {
      const reason = await this.#check();
      if (reason !== undefined) {
        await this.#step(() => this.#release());
        // The kernel would close them after this process looks gone.
        for (const each of this.#refusals) each.close();
        return reason;
      }
      await sleep(checkIntervalMs);
    }
  }

  /** @returns a reason to end, if there is one. */
  async #check(): Promise<string | undefined> {
    const record = readRecord(this.#execRoot);
    if (this.#signal !== undefined) return this.#signal;
    if (record?.pid !== process.pid) return 'it was replaced';
    if (this.#leftMs === undefined) return undefined;
    const isOver = performance.now() - this.#leftMs >= this.#patienceMs;
    const wasAlone = this.#daemons.size === 0;
    // A daemon connects before it locks, so its connection is known after this.
    await nextTurn();
    if (!wasAlone || this.#daemons.size > 0) return undefined;
    if (isOver && this.#output.isIdle()) return this.#giveUp(record, 'no container runs');
    for (const each of this.#refusals) each.set(isOver);
    this.#gossip.startIfDue();
    return undefined;
  }

  #giveUp({ socket, sides = {} }: KeeperRecord, reason: string): string {
    for (const file of [socket, ...Object.values(sides)]) removeSocket(file);
    // The name server takes this as its signal to end.
    rmSync(keeperFiles(this.#execRoot).record, { force: true });
    return reason;
  }

  #followParent(): void {
    const parent = new Socket({ fd: descriptors.parent, readable: true, writable: true });
    parent.on('data', (text) => {
      if (String(text) === noRestart) this.#patienceMs = 0;
    });
    // `close` follows.
    parent.on('error', () => undefined);
    void this.#step(() => this.#output.hold()).then(() => answer(parent));
    parent.once('close', () => {
      this.#leftMs = performance.now();
      this.#logger.info({ pid: process.pid }, 'the daemon is away: the keeper stands in');
      void this.#settle();
    });
  }

  #followDaemon(daemon: Socket): void {
    this.#daemons.set(daemon, false);
    for (const each of this.#refusals) each.set(false);
    daemon.on('error', () => daemon.destroy());
    daemon.once('data', () => {
      this.#daemons.set(daemon, true);
      void this.#settle().then(() => daemon.write('\n'));
    });
    daemon.once('close', () => {
      this.#daemons.delete(daemon);
      void this.#settle();
    });
  }

  /** Only one process may read a pipe, write a log or change the overlay networks. */
  #settle(): Promise<void> {
    return this.#step(() => {
      const isTaken = this.#leftMs === undefined || [...this.#daemons.values()].includes(true);
      const isCurrent = this.#signal === undefined && readRecord(this.#execRoot)?.pid === process.pid;
      if (!isCurrent || isTaken) return this.#release();
      this.#gossip.take();
      return this.#output.take();
    });
  }

  async #release(): Promise<void> {
    await Promise.all([this.#gossip.release(), this.#output.release()]);
  }

  /** Runs the action after all earlier ones. */
  #step(action: () => Promise<void>): Promise<void> {
    return this.#steps.run(action).catch((error: unknown) => {
      this.#logger.error({ error: errorText(error) }, 'the keeper cannot stand in for the daemon');
    });
  }
}
