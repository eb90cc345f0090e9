/** Runs buildah and the programs for its files. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { PassThrough, type Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { invalid, SkeinError } from '../../base/index.ts';
import { buildFailure } from './output.ts';

/** Time to end after SIGTERM, in milliseconds. */
const stopMs = 10_000;
/** The end of standard error that is kept for the message of a failure, in lines and characters. */
const kept = { lines: 20, length: 16 * 1024 };
/** In characters. */
const maximumLineLength = 16 * 1024;

export const missingBuildah =
  'docker build needs buildah on this host: apt-get install --no-install-recommends buildah. docker buildx works without it, with a builder of the driver docker-container.';

/** Ends the process when the signal aborts. @returns its exit code. */
async function exitOf(child: ChildProcess, signal: AbortSignal): Promise<number> {
  let timer: NodeJS.Timeout | undefined;
  const stop = (): void => {
    child.kill('SIGTERM');
    timer = setTimeout(() => {
      child.kill('SIGKILL');
      // A process that it has started may keep them open.
      for (const stream of child.stdio) stream?.destroy();
    }, stopMs);
  };
  signal.addEventListener('abort', stop, { once: true });
  if (signal.aborted) stop();
  try {
    const [code] = (await once(child, 'close')) as [number | null];
    return code ?? 1;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT')
      throw new SkeinError('Unimplemented', missingBuildah, { cause: error });
    throw error;
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', stop);
  }
}

/** @yields lines, and long ones in pieces, because a step can print without ever ending a line. */
export async function* linesOf(stream: Readable): AsyncGenerator<string> {
  let rest = '';
  for await (const text of stream.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    yield* lines;
    if (rest.length < maximumLineLength) continue;
    yield rest;
    rest = '';
  }
  if (rest !== '') yield rest;
}

/**
 * The kernel spares the daemon when memory runs out (OOMScoreAdjust in its unit). Steps of a build would inherit that, and
 * other programs of the host would be killed for them.
 */
function endProtection(pid: number): void {
  try {
    writeFileSync(`/proc/${pid}/oom_score_adj`, '0');
  } catch {
    // It has already ended.
  }
}

/**
 * Runs buildah. It has ended when the generator ends, for whatever reason.
 * @yields the lines of both outputs. @throws SkeinError with the reason of a failure.
 */
export async function* buildah(
  flags: readonly string[],
  signal: AbortSignal,
  environment: Readonly<Record<string, string>> = {},
): AsyncGenerator<string> {
  // That directory is the client's. buildah would take logins from it, and fails if it has no file.
  const { DOCKER_CONFIG: _, ...inherited } = process.env;
  const child = spawn('buildah', flags, { stdio: ['ignore', 'pipe', 'pipe'], env: { ...inherited, ...environment } });
  if (child.pid !== undefined) endProtection(child.pid);
  const abandoned = new AbortController();
  const exit = exitOf(child, AbortSignal.any([signal, abandoned.signal]));
  exit.catch(() => undefined);
  let errors = '';
  const output = new PassThrough();
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors = (errors + text).slice(-kept.length);
  });
  let open = 2;
  for (const stream of [child.stdout, child.stderr]) {
    stream.pipe(output, { end: false });
    stream.once('close', () => --open === 0 && output.end());
  }
  try {
    yield* linesOf(output);
    const code = await exit;
    signal.throwIfAborted();
    if (code !== 0) throw buildFailure(errors.trimEnd().split('\n').slice(-kept.lines), code);
  } finally {
    abandoned.abort();
    for (const stream of [child.stdout, child.stderr]) stream.unpipe(output).resume();
    await exit.catch(() => undefined);
  }
}

const earlyEnds: readonly unknown[] = ['EPIPE', 'ERR_STREAM_PREMATURE_CLOSE'];

/** Unpacks a plain tar archive. GNU tar keeps names and links inside the directory. @throws SkeinError InvalidArgument. */
export async function unpack(archive: Readable, directory: string, signal: AbortSignal): Promise<void> {
  const child = spawn('tar', ['--extract', '--directory', directory, '--no-same-owner'], {
    stdio: ['pipe', 'ignore', 'pipe'],
  });
  let complaint = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    complaint = (complaint + text).slice(-1000);
  });
  // Both, because tar still writes after the archive has broken off.
  const [sent, exit] = await Promise.allSettled([pipeline(archive, child.stdin, { signal }), exitOf(child, signal)]);
  // tar says why it has ended early.
  if (sent.status === 'rejected' && !earlyEnds.includes((sent.reason as NodeJS.ErrnoException).code)) throw sent.reason;
  if (exit.status === 'rejected') throw exit.reason;
  if (exit.value !== 0) throw invalid(`cannot unpack the build context: ${complaint.trim().split('\n').at(0)}`);
}

export async function copyTree(source: string, target: string, signal: AbortSignal): Promise<void> {
  await promisify(execFile)('cp', ['--archive', '--reflink=auto', source, target], { signal });
}

/** @returns the space that a directory takes, in bytes. */
export async function diskUsage(directory: string): Promise<number> {
  const { stdout } = await promisify(execFile)('du', [
    '--summarize',
    '--one-file-system',
    '--block-size=1',
    directory,
  ]).catch((error: { code?: unknown; stdout?: string }) => {
    // du ends with 1 if a running build removes files meanwhile.
    if (error.code !== 1 || !error.stdout) throw error;
    return { stdout: error.stdout };
  });
  return Number.parseInt(stdout, 10);
}
