/**
 * Named pipes between the daemon and a process's shim. The shim keeps both ends open, so that the process can outlive the
 * daemon.
 */
import { closeSync, constants, existsSync, open as openCallback } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { mkfifo, widenPipe } from '../libc.ts';
import type { ProcessStreams } from '../types.ts';

const openFd = promisify(openCallback);
const fifoMode = 0o600;
/** Larger pipes save switches between processes. But they count against root's 64 MB, which containers share (pipe(7)). */
const bulkPipeBytes = 256 * 1024;
/** How long a shim waits for a reader of a process's output, in milliseconds (containerd pkg/process). */
const shimWaitMs = 30_000;
/** Directory for the pipes of the main process, in a container's run directory. */
export const initPipes = 'init';
/** Opens without waiting for a writer (fifo(7)). */
const readOnly = constants.O_RDONLY | constants.O_NONBLOCK;
const readAndWrite = constants.O_RDWR | constants.O_NONBLOCK;

/** Paths of the pipes; '' if not connected. */
export interface FifoPaths {
  readonly stdin: string;
  readonly stdout: string;
  readonly stderr: string;
}

/** Creates new pipes in a directory of their own. */
export async function makeFifos(
  directory: string,
  wanted: { stdin: boolean; stdout: boolean; stderr: boolean },
): Promise<FifoPaths> {
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const path = (name: 'stdin' | 'stdout' | 'stderr'): string => (wanted[name] ? join(directory, name) : '');
  const paths = { stdin: path('stdin'), stdout: path('stdout'), stderr: path('stderr') };
  for (const each of Object.values(paths)) if (each !== '') mkfifo(each, fifoMode);
  return paths;
}

/** @returns the existing pipes in a directory that `makeFifos` created. */
export function presentFifos(directory: string): FifoPaths {
  const path = (name: string): string => (existsSync(join(directory, name)) ? join(directory, name) : '');
  return { stdin: path('stdin'), stdout: path('stdout'), stderr: path('stderr') };
}

/**
 * Opens the pipes of containers that the last daemon was starting, without reading them. A shim waits for readers of the
 * output, and does not answer for any of its containers meanwhile.
 * @param runDirectories of these containers.
 * @returns an object that closes the pipes. They also close when no shim can be waiting any more.
 */
export async function holdPipes(runDirectories: readonly string[]): Promise<Disposable> {
  const held: number[] = [];
  for (const directory of runDirectories) held.push(...(await holdOutput(join(directory, initPipes))));
  const close = (): void => held.splice(0).forEach(closeSync);
  const timer = setTimeout(close, shimWaitMs).unref();
  return {
    [Symbol.dispose]: () => {
      clearTimeout(timer);
      close();
    },
  };
}

/**
 * Opens the output pipes in a directory without reading them. A pipe keeps its content only while some process has it open.
 * @returns descriptors, owned by the caller.
 */
export async function holdOutput(directory: string): Promise<number[]> {
  const { stdout, stderr } = presentFifos(directory);
  return await Promise.all([stdout, stderr].filter((path) => path !== '').map((path) => openFd(path, readOnly)));
}

/** Lets the readers of pipes end whose writer has gone before they came: the kernel only reports a writer that they have seen. */
export async function endOutput({ stdout, stderr }: FifoPaths): Promise<void> {
  for (const path of [stdout, stderr]) if (path !== '') closeSync(await openFd(path, readAndWrite));
}

/** Does not wait for a writer. Ends when the last writer closes the pipe. */
async function openReader(path: string, isBulk = false): Promise<Socket> {
  const fd = await openFd(path, readOnly);
  if (isBulk) widenPipe(fd, bulkPipeBytes);
  return new Socket({ fd, readable: true, writable: false });
}

/** Opens the pipe for both directions, because Linux then does not wait for a reader (fifo(7)). */
async function openWriter(path: string, isBulk = false): Promise<Socket> {
  const fd = await openFd(path, readAndWrite);
  if (isBulk) widenPipe(fd, bulkPipeBytes);
  return new Socket({ fd, readable: false, writable: true });
}

/** @param isBulk whether input and output may be large, such as a dump. @returns the daemon's ends, owned by the caller. */
export async function openFifos(paths: FifoPaths, isBulk = false): Promise<ProcessStreams> {
  return {
    stdin: paths.stdin === '' ? undefined : await openWriter(paths.stdin, isBulk),
    stdout: paths.stdout === '' ? ended() : await openReader(paths.stdout, isBulk),
    stderr: paths.stderr === '' ? undefined : await openReader(paths.stderr),
  };
}

function ended(): ProcessStreams['stdout'] {
  const socket = new Socket();
  socket.push(null);
  return socket;
}
