/** Starts, finds and ends the processes of name servers. */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { closeSync, existsSync, readdirSync, readFileSync, realpathSync, rmSync, statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { hasEnded, processLink, signalProcess } from '../../../base/host/processes.ts';
import { errorText, ignoring, type Logger, makePrivateDirectory, waitUntil } from '../../../base/index.ts';
import { openLocked } from '../../../base/state/flock.ts';
import { openProcessLog } from '../../../base/state/process-log.ts';
import { serverFiles } from './files.ts';

const isBuilt = import.meta.dirname.endsWith('/dist');
const program = join(import.meta.dirname, isBuilt ? 'name-server.js' : 'main.ts');
const flags = ['--disable-warning=ExperimentalWarning', '--max-semi-space-size=1'];
/** A shell starts it again, because no daemon may be there. After ten quick failures in a row, it leaves that to the daemon. */
const restarts = 'until "$@"; do ((SECONDS < 2)) || failures=0; SECONDS=0; ((++failures < 10)) || exit; done';
/** The package removes the files of the former version if no process uses them. In milliseconds. */
const formerWaitMs = 2_000;

export interface SupervisorOptions {
  /** Has the log, and a directory for the name server of each build. */
  readonly directory: string;
  /** A file that a daemon of any release changes once it answers lookups. */
  readonly readyFile: string;
  readonly logger: Logger;
  /** By default, it follows from the files of Node and of the name server. */
  readonly build?: string;
}

function thisBuild(): string {
  const files = [process.execPath, program].map((path) => `${path} ${statSync(path).mtimeMs}`);
  return createHash('sha256').update(files.join()).digest('hex').slice(0, 8);
}

export class Supervisor {
  readonly control: string;
  readonly log: string;
  readonly #options: SupervisorOptions;
  readonly #directory: string;

  constructor(options: SupervisorOptions) {
    this.#options = options;
    this.#directory = resolve(options.directory, options.build ?? thisBuild());
    this.control = serverFiles(this.#directory).control;
    this.log = join(options.directory, 'name-server.log');
  }

  /** @returns whether this build's name server runs, or is about to. */
  isRunning(): boolean {
    if (!existsSync(this.#directory)) return false;
    const lock = ignoring(['ENOENT'], () => openLocked(serverFiles(this.#directory).lock));
    if (lock !== undefined) closeSync(lock);
    return lock === undefined;
  }

  /** Does nothing if it runs. */
  start(): void {
    const { readyFile, logger } = this.#options;
    for (const each of [this.#options.directory, this.#directory]) makePrivateDirectory(each);
    using opened = new DisposableStack();
    const lock = openLocked(serverFiles(this.#directory).lock);
    if (lock === undefined) return;
    opened.adopt(lock, closeSync);
    const log = opened.adopt(openProcessLog(this.log), closeSync);
    const node = [process.execPath, ...flags, ...(isBuilt ? [] : ['--conditions=source'])];
    const command = [...node, program, this.#directory, resolve(readyFile)];
    spawn('bash', ['-c', restarts, 'skein-name-server', ...command], {
      cwd: this.#directory,
      detached: true,
      stdio: ['ignore', log, log, lock],
    })
      .on('error', (error) => logger.error({ error: errorText(error) }, 'cannot start the name server'))
      .unref();
  }

  /** The shell starts another one. */
  kill(): void {
    const pid = processIn(this.#directory);
    if (pid !== undefined) signalProcess(pid, 'SIGKILL');
  }

  /** Ends the name servers of all builds, or of the others. They first finish the queries that they have. */
  async end(which: 'all' | 'others'): Promise<void> {
    const { directory } = this.#options;
    const entries = ignoring(['ENOENT'], () => readdirSync(directory, { withFileTypes: true })) ?? [];
    const kept = which === 'others' && basename(this.#directory);
    const ending = entries.filter((entry) => entry.isDirectory() && entry.name !== kept);
    const pids = ending.flatMap(({ name }) => processIn(join(directory, name)) ?? []);
    for (const { name } of ending) rmSync(join(directory, name), { recursive: true, force: true, maxRetries: 3 });
    await waitUntil(() => pids.every(hasEnded), formerWaitMs, 20);
  }
}

/** The working directory shows that the process ID has not been reused. */
function processIn(directory: string): number | undefined {
  return ignoring(['ENOENT'], () => {
    const pid = Number(readFileSync(serverFiles(directory).pid, 'utf8'));
    return pid > 0 && processLink(pid, 'cwd') === realpathSync(directory) ? pid : undefined;
  });
}
