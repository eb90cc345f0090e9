/**
 * File calls on paths that users choose. On a mount that hangs, such a call never returns: it would stop the daemon, or take
 * one of the four threads of libuv for good. So a call that may meet a foreign mount runs in a helper process.
 */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError } from '../../../base/errors.ts';
import { unlessAborted } from '../../../base/time/clock.ts';
import { abandon, supervise } from './children.ts';
import { DeadMount, mountPatienceMs, reach } from './probe.ts';
import { type Reply, type Request, resultOf } from './protocol.ts';
import type { Storage, StoragePlace } from './storage.ts';

/** A helper takes about 50 MB. The limit applies to each kind of call on each mount, so long copies delay no start. */
const mostHelpers = 8;
/** A helper that has moved no data for this time may hang, and its mounts are asked. */
const lookMs = 15_000;
/** For calls that read or write whole directories. */
export const longQuietMs = 3_600_000;

const helperWords = import.meta.dirname.endsWith('/dist')
  ? [join(import.meta.dirname, 'path-helper.js')]
  : ['--conditions=source', join(import.meta.dirname, 'helper.ts')];

export interface Streams {
  readonly input: Readable;
  /** Takes the call's output. */
  readonly output: (data: Readable) => Promise<void>;
  readonly signal: AbortSignal;
}

export interface CallOptions extends Partial<Streams> {
  /** How long a mount may be silent. */
  readonly patienceMs?: number | undefined;
}

/** The exits of the running helpers, by kind of call and mount. BOUNDED by `mostHelpers` for each. */
const helpers = new Map<string, Set<Promise<unknown>>>();

/** A function that makes file calls. `helper.ts` has to list it. Its arguments and its result must be plain data. */
export class PathCall<Args extends unknown[], Result> {
  readonly name: string;
  readonly action: (this: Streams, ...args: Args) => Promise<Result>;
  readonly #longestQuietMs: number;

  /** @param longestQuietMs ends a helper whose mounts seem to answer, as that of a disk that hangs does. */
  constructor(name: string, action: PathCall<Args, Result>['action'], longestQuietMs = mountPatienceMs) {
    this.name = name;
    this.action = action;
    this.#longestQuietMs = longestQuietMs;
  }

  /** @param storage that the call may touch. @throws DeadMount, or what the function throws. */
  async run({ needed, possible }: Storage, args: Args, options: CallOptions = {}): Promise<Result> {
    const { patienceMs, signal = new AbortController().signal, input = Readable.from([]), output = noOutput } = options;
    const places = [...needed, ...possible];
    const [first] = places;
    if (first === undefined) return await this.action.call({ input, output, signal }, ...args);
    await unlessAborted(reach(needed, patienceMs), signal);
    const [ending, progress] = [new AbortController(), { chunks: 0 }];
    const ended = AbortSignal.any([signal, ending.signal]);
    this.#watch(places, progress, patienceMs, ended).catch((error: unknown) => ending.abort(error));
    try {
      const request = { name: this.name, args };
      return (await inHelper(`${this.name} ${first.key}`, request, { ...options, signal: ended }, progress)) as Result;
    } finally {
      ending.abort();
    }
  }

  /** @throws DeadMount when the helper is stuck. */
  async #watch(
    places: readonly StoragePlace[],
    progress: Progress,
    patienceMs: number | undefined,
    signal: AbortSignal,
  ): Promise<never> {
    for (let quietMs = 0; quietMs < this.#longestQuietMs;) {
      const { chunks } = progress;
      await sleep(lookMs, undefined, { signal });
      if (progress.chunks === chunks)
        await reach(places, patienceMs).catch((error: unknown) => {
          if (progress.chunks === chunks) throw error;
        });
      quietMs = progress.chunks === chunks ? quietMs + lookMs : 0;
    }
    throw new DeadMount(places.map(({ name }) => name).join(' or '));
  }
}

const noOutput = (): Promise<never> => Promise.reject(new Error('nobody takes the output of a file call'));

interface Progress {
  /** Of input and output. */
  chunks: number;
}

/** @throws the signal's reason as soon as it aborts. */
async function inHelper(
  key: string,
  request: Request,
  { input, output, signal }: Partial<Streams> & Pick<Streams, 'signal'>,
  progress: Progress,
): Promise<unknown> {
  for (let running = helpers.get(key); running && running.size >= mostHelpers; running = helpers.get(key))
    await unlessAborted(Promise.race(running), signal);
  signal.throwIfAborted();
  const child = spawn(process.execPath, helperWords, {
    cwd: '/',
    detached: true,
    stdio: ['pipe', 'pipe', 'inherit', 'ipc'],
    serialization: 'advanced',
  });
  const { promise, resolve, reject } = Promise.withResolvers<Reply>();
  const reply = unlessAborted(promise, signal).then(resultOf);
  // The output may have to end first.
  reply.catch(() => undefined);
  const early = (): void =>
    reject(new SkeinError('Internal', `the helper for the file call "${request.name}" has died`));
  occupy(key, supervise(child).then(early, reject));
  try {
    const { stdin, stdout } = child;
    if (!stdin || !stdout) return await reply;
    child.once('message', (message) => resolve(message as Reply)).send(request);
    // The reply says why the helper has stopped reading.
    stdin.on('error', () => undefined);
    input?.on('error', reject).pipe(stdin);
    input?.on('data', () => progress.chunks++);
    // Node drops unread output when a process exits.
    const data = stdout.pipe(new PassThrough());
    stdout.on('data', () => progress.chunks++);
    if (output) await unlessAborted(output(Readable.from(until(reply, data), { objectMode: false })), signal);
    return await reply;
  } finally {
    input?.unpipe();
    abandon(child);
  }
}

/** A helper keeps its slot until it has exited, also if the kernel holds it. */
function occupy(key: string, exit: Promise<void>): void {
  const running = helpers.get(key) ?? new Set();
  const freed: Promise<void> = exit.then(() => {
    running.delete(freed);
    if (running.size === 0) helpers.delete(key);
  });
  helpers.set(key, running.add(freed));
}

/** @yields the data. @throws if the call has failed, so that a part does not pass for the whole. */
async function* until(reply: Promise<unknown>, data: Readable): AsyncGenerator<Buffer> {
  reply.catch((error: Error) => data.destroy(error));
  yield* data;
  await reply;
}
