/** Connections to log servers. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, isIP, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls, createSecureContext } from 'node:tls';
import { dial } from '../../../base/network/dial.ts';
import { reach, storageOf, userFiles } from '../user-paths/index.ts';
import type { Delivery, LogAddress } from './types.ts';

/** Time for connecting and for each write, in milliseconds. */
const timeoutMs = 10_000;
/** Pause while the queue of a unix socket is full, in milliseconds. */
const queuePauseMs = 20;

/** A unix socket for datagrams, which Node does not have. */
export interface Datagrams extends Disposable {
  /** @returns false if the receiver's queue is full. */
  send(data: Uint8Array): boolean;
}
export type OpenDatagrams = (path: string) => Datagrams;

export interface LogTarget extends Disposable {
  /** Resolves when the data has left this process. */
  send(data: Uint8Array): Promise<void>;
}

const busyError = (): Error => new Error('the server takes no data');

/** @throws errors of connect(2). */
export async function openTarget(
  address: LogAddress,
  openDatagrams: OpenDatagrams,
  delivery: Delivery = {},
): Promise<LogTarget> {
  if (address.scheme === 'udp') return udpTarget(address);
  // connect(2) looks the path up in the daemon's own thread.
  if ('path' in address) await reach((await storageOf(address.path)).needed, timeoutMs);
  if (address.scheme !== 'unixgram') return streamTarget(await connected(address), delivery);
  try {
    return unixTarget(openDatagrams(address.path));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EPROTOTYPE') throw error;
    return streamTarget(await connected({ scheme: 'unix', path: address.path }), delivery);
  }
}

/** Of the server's latest answers, in bytes. Receipts are shorter. */
const keptAnswerBytes = 256;

function streamTarget(socket: Socket, { writeMs = timeoutMs, readMs = timeoutMs, receiptFor }: Delivery): LogTarget {
  let answers = Buffer.alloc(0);
  /** Looks whether the current `send` is done. */
  let check = (): void => undefined;
  // Errors reach whoever writes next.
  socket.on('error', () => undefined).on('close', () => check());
  socket.on('timeout', () => socket.destroy(busyError()));
  // Unread answers of the server would hide the end of the connection.
  socket.unref().on('data', (data: Buffer) => {
    answers = Buffer.concat([answers, data]).subarray(-keptAnswerBytes);
    check();
  });
  return {
    send: (data) =>
      new Promise((resolve, reject) => {
        const closed = (): void => reject(socket.errored ?? new Error('the connection was closed'));
        if (socket.destroyed) return closed();
        const receipt = receiptFor?.(data);
        socket.setTimeout(writeMs).write(data, (error) => {
          if (error) return reject(error);
          socket.setTimeout(readMs);
          check = () => {
            if (receipt && !answers.includes(Buffer.from(receipt))) return socket.destroyed ? closed() : undefined;
            check = () => undefined;
            socket.setTimeout(0);
            resolve();
          };
          check();
        });
      }),
    [Symbol.dispose]: () => socket.destroy(),
  };
}

async function connected(address: Exclude<LogAddress, { scheme: 'udp' | 'unixgram' }>): Promise<Socket> {
  if (address.scheme === 'unix') return await established(connect(address.path), 'connect');
  const { host, port } = address;
  if (address.scheme === 'tcp') return await dial(host, port, timeoutMs);
  const { ca, cert, key, isInsecure } = address.tls;
  const files: Record<string, Buffer> = {};
  for (const [name, path] of Object.entries({ ca, cert, key }))
    if (path) files[name] = await userFiles.read(path, timeoutMs);
  const secureContext = createSecureContext(files);
  const socket = await dial(host, port, timeoutMs);
  const names = { host, ...(isIP(host) === 0 && { servername: host }) };
  return await established(
    connectTls({ socket, secureContext, ...names, rejectUnauthorized: !isInsecure }),
    'secureConnect',
  );
}

async function established(socket: Socket, event: string): Promise<Socket> {
  const timer = setTimeout(() => socket.destroy(new Error('timed out')), timeoutMs);
  try {
    await once(socket, event);
    return socket;
  } finally {
    clearTimeout(timer);
  }
}

function udpTarget({ host, port }: { readonly host: string; readonly port: number }): LogTarget {
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4').unref();
  socket.on('error', () => undefined);
  return {
    send: (data) =>
      new Promise((resolve, reject) => socket.send(data, port, host, (error) => (error ? reject(error) : resolve()))),
    [Symbol.dispose]: () => socket.close(),
  };
}

function unixTarget(datagrams: Datagrams): LogTarget {
  return {
    send: async (data) => {
      const deadline = performance.now() + timeoutMs;
      while (!datagrams.send(data)) {
        if (performance.now() > deadline) throw busyError();
        await sleep(queuePauseMs, undefined, { ref: false });
      }
    },
    [Symbol.dispose]: () => datagrams[Symbol.dispose](),
  };
}
