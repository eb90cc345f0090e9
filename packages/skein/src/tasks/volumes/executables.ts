/** Runs the programs that read and write volumes. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Duplex, Readable, Writable } from 'node:stream';
import { notePassed } from '../../base/host/garbage.ts';
import { errorText, SkeinError } from '../../base/index.ts';

const keptErrorLength = 1_000;

export interface Program {
  readonly child: ChildProcess;
  readonly stdin: Writable;
  readonly stdout: Readable;
  /** @throws SkeinError with the program's first words. */
  readonly ended: Promise<void>;
}

/** @param options.tolerated exit codes that are no failure. */
export function start(
  [file = '', ...words]: readonly string[],
  signal: AbortSignal,
  { tolerated = [], stdio = 'pipe' }: { tolerated?: readonly number[]; stdio?: SpawnOptions['stdio'] } = {},
): Program {
  const child = spawn(file, words, { stdio, signal, env: { PATH: process.env.PATH, LC_ALL: 'C' } });
  const { stdin, stdout, stderr } = child;
  if (!stdin || !stdout || !stderr) throw new SkeinError('Unavailable', `cannot start ${file}`);
  let complaints = '';
  stderr.on('data', (chunk: Buffer) => {
    complaints = (complaints + chunk.toString()).slice(0, keptErrorLength);
  });
  // The exit code tells why the program has stopped reading.
  stdin.on('error', () => stdin.destroy());
  const wait = async (): Promise<void> => {
    const [[code, killer]] = (await Promise.all([once(child, 'exit'), once(stderr, 'close')]).catch(
      (cause: unknown) => {
        signal.throwIfAborted();
        throw new SkeinError('Unavailable', `cannot run ${file}: ${errorText(cause)}`, { cause });
      },
    )) as [[number | null, string | null], unknown];
    if (code === 0 || (code !== null && tolerated.includes(code))) return;
    const text =
      complaints.trim().split('\n').slice(0, 2).join('; ') || `${file} ended with ${killer ?? `exit code ${code}`}`;
    throw new SkeinError(/No space left/i.test(complaints) ? 'Conflict' : 'Unavailable', text);
  };
  const ended = wait();
  // Callers may first wait for a stream.
  ended.catch(() => undefined);
  return { child, stdin, stdout, ended };
}

/** @returns the output, which has to be short. */
export async function run(words: readonly string[], signal: AbortSignal, tolerated: number[] = []): Promise<string> {
  const { stdin, stdout, ended } = start(words, signal, { tolerated });
  stdin.end();
  const [chunks] = await Promise.all([stdout.toArray(), ended]);
  return chunks.join('');
}

/** Writes everything below a path to its disk. */
export const flush = (path: string, signal: AbortSignal): Promise<string> =>
  run(['sync', '--file-system', path], signal);

/** Connects a program with a peer. If the connection breaks, the program reads the end of its input, and reports that. */
export function relay(peer: Duplex, input: Writable, output: Readable): void {
  for (const stream of [input, output]) stream.on('error', () => peer.destroy());
  peer.once('close', () => input.end());
  peer.on('data', notePassed).pipe(input);
  output.on('data', notePassed).pipe(peer);
}

/** The output ends only if the program has succeeded. */
export async function* untilEnded(output: AsyncIterable<Buffer>, ended: Promise<void>): AsyncIterable<Buffer> {
  yield* output;
  await ended;
}
