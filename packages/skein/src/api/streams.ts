/** Writes long answers, with back-pressure, until they end or the client disconnects. */
import type { Readable, Writable } from 'node:stream';
import { notePassed } from '../base/host/garbage.ts';
import { errorText, jsonText } from '../base/index.ts';

/** Length of a frame's header: stream type, three zeros, payload length (big endian); see Docker's attach format. */
const frameHeaderLength = 8;
const streamTypes = { stdin: 0, stdout: 1, stderr: 2, systemerr: 3 } as const;
export type StreamName = keyof typeof streamTypes;

export const rawStream = 'application/vnd.docker.raw-stream';
export const multiplexedStream = 'application/vnd.docker.multiplexed-stream';
/** Since this API version, framed streams have a content type of their own; earlier ones are called raw. */
const multiplexedSince = 42;

/** @returns the content type of a process's output. */
export function outputType(isRaw: boolean, apiVersion: number): string {
  return isRaw || apiVersion < multiplexedSince ? rawStream : multiplexedStream;
}

/** @returns the chunk with its frame header. */
export function frame(name: StreamName, chunk: Uint8Array): Buffer {
  const framed = Buffer.allocUnsafe(frameHeaderLength + chunk.length);
  framed.writeUInt32BE(0, 0);
  framed.writeUInt8(streamTypes[name], 0);
  framed.writeUInt32BE(chunk.length, 4);
  framed.set(chunk, frameHeaderLength);
  return framed;
}

/**
 * @param name `systemerr` ends the client's reading with this error; `stdout` shows it as output of the process.
 * @returns a function that words an error for a stream of output that has already begun.
 */
export function outputFailure(
  name: 'stdout' | 'systemerr',
  { isRaw, prefix = '' }: { isRaw: boolean; prefix?: string },
): (error: unknown) => Buffer {
  return (error) => {
    const text = Buffer.from(`${prefix}${errorText(error)}\r\n`);
    return isRaw ? text : frame(name, text);
  };
}

/** Writes a chunk and waits while the reader is behind. @returns false if the reader is gone. */
export async function write(target: Writable, chunk: Uint8Array | string, signal: AbortSignal): Promise<boolean> {
  if (signal.aborted || target.destroyed || target.writableEnded) return false;
  if (target.write(chunk)) return true;
  await new Promise<void>((resolve) => {
    const done = (): void => {
      target.off('drain', done).off('close', done).off('error', done);
      signal.removeEventListener('abort', done);
      resolve();
    };
    target.once('drain', done).once('close', done).once('error', done);
    signal.addEventListener('abort', done, { once: true });
  });
  return !signal.aborted && !target.destroyed;
}

/** Copies a process's output, with frames unless it is `raw`, until it ends or the reader is gone. */
export async function copyOutput(
  source: Readable,
  target: Writable,
  name: StreamName | 'raw',
  signal: AbortSignal,
): Promise<void> {
  const stop = (): void => {
    source.destroy();
  };
  if (signal.aborted) stop();
  else signal.addEventListener('abort', stop, { once: true });
  try {
    for await (const chunk of source) {
      const bytes = Buffer.isBuffer(chunk) ? chunk : Buffer.from(chunk as string | Uint8Array);
      notePassed(bytes);
      if (!(await write(target, name === 'raw' ? bytes : frame(name, bytes), signal))) break;
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    signal.removeEventListener('abort', stop);
    source.destroy();
  }
}

/** One JSON object per line, as in progress and event streams. */
export function jsonLine(value: unknown): string {
  return `${jsonText(value)}\r\n`;
}
