/** Connects a process's streams to a client, for exec and attach. */
import type { Duplex, Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { notePassed } from '../../base/host/garbage.ts';
import type { ProcessStreams } from '../../runtime/container/types.ts';
import { detachFilter } from '../detach-keys.ts';
import { copyOutput } from '../streams.ts';

export interface Wanted {
  readonly stdout: boolean;
  readonly stderr: boolean;
  /** Whether the process has a terminal: its output is a single stream. */
  readonly tty: boolean;
  /** Whether the client expects the output without frames. */
  readonly isRaw: boolean;
}

/** Copies the output to the client until it ends or the client disconnects. */
async function joinOutput(
  streams: ProcessStreams,
  target: Writable,
  { stdout, stderr, isRaw }: Wanted,
  signal: AbortSignal,
): Promise<void> {
  const copies: Promise<void>[] = [];
  if (stdout) copies.push(copyOutput(streams.stdout, target, isRaw ? 'raw' : 'stdout', signal));
  else streams.stdout.resume();
  if (streams.stderr !== undefined) {
    if (stderr) copies.push(copyOutput(streams.stderr, target, isRaw ? 'raw' : 'stderr', signal));
    else streams.stderr.resume();
  }
  await Promise.all(copies);
}

/**
 * Copies both ways. The client's data goes to the process's input, which is closed when the client closes its side or
 * disconnects. A terminal's input stays open, as its user may have detached: the docker CLI handles the detach keys
 * itself and then disconnects (moby container/stream/attach.go).
 * @param wanted.keepsInput the process's input stays open for the next client, so the end of this one's detaches it.
 * @returns true if the output ended, false if the client left first.
 */
export async function joinSession(
  streams: ProcessStreams,
  connection: Duplex,
  wanted: Wanted & { readonly stdin: boolean; readonly detachKeys: Uint8Array; readonly keepsInput?: boolean },
  signal: AbortSignal,
): Promise<boolean> {
  const { stdin } = streams;
  const leave = new AbortController();
  const hangUp = (): void => {
    if (!leave.signal.aborted && !wanted.tty) stdin?.end();
    leave.abort();
  };
  if (signal.aborted) hangUp();
  else signal.addEventListener('abort', hangUp, { once: true });
  if (stdin === undefined || !wanted.stdin) {
    stdin?.end();
    // Keep reading to notice when the client hangs up.
    connection.resume();
  } else {
    const input = wanted.tty
      ? connection.pipe(
          detachFilter(wanted.detachKeys, () => {
            // Text typed before the keys is passed on first.
            setImmediate(() => {
              input.unpipe(stdin);
              leave.abort();
            });
          }),
        )
      : connection;
    input.pipe(stdin, { end: !wanted.tty });
    input.on('data', notePassed);
    if (wanted.tty || wanted.keepsInput) input.once('end', () => leave.abort());
    // The process may close its input at any time.
    stdin.on('error', () => input.unpipe(stdin));
  }
  await joinOutput(streams, connection, wanted, leave.signal);
  // A client that only sends input stays until the process ends. An error here means that one of both has gone.
  if (stdin !== undefined && wanted.stdin)
    await finished(streams.stdout, { signal: leave.signal }).catch(() => undefined);
  return !leave.signal.aborted;
}
