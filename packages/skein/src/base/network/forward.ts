/** What `skein service forward` and the daemon share: HTTP/2 on one connection of the API. docs/reference/api.md has the requests. */
import type { Http2Session } from 'node:http2';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { finished } from 'node:stream/promises';
import { hasCode } from '../errors.ts';
import { notePassed } from '../host/garbage.ts';

export const forwardPaths = { notices: '/notices', socket: '/socket', openSocket: '/socket/open' } as const;

/** Unread bytes of one connection. */
const windowBytes = 1024 * 1024;
/** A peer that has not answered one ping by the next one is gone. */
const pingMs = 30_000;

/** `maxSessionMemory` is in MB. */
export const forwardOptions = {
  maxSessionMemory: 64,
  settings: { initialWindowSize: windowBytes, maxFrameSize: 65_536, maxConcurrentStreams: 256 },
};

/** Widens the session's window, and watches its peer. @returns the reason of its end, if that is known. */
export function superviseForward(session: Http2Session, connection: Duplex): Promise<Error | undefined> {
  let isAnswered = true;
  let reason: Error | undefined;
  const pings = setInterval(() => {
    if (session.destroyed) return;
    if (!isAnswered) return session.destroy(new Error(`no answer for ${pingMs / 1000} s`));
    isAnswered = false;
    session.ping(() => {
      isAnswered = true;
    });
  }, pingMs).unref();
  session.once('remoteSettings', () => session.destroyed || session.setLocalWindowSize(16 * windowBytes));
  // The API's sockets stay half open when their peer leaves.
  connection.once('end', () => session.destroy());
  return new Promise((resolve) => {
    const end = (): void => {
      clearInterval(pings);
      resolve(reason);
    };
    session.once('close', end).on('error', (error: Error) => {
      reason = error;
      end();
    });
  });
}

/** Ends a connection so that its peer sees a failure, where the kind of connection can tell one. */
export function breakOff(connection: Duplex): void {
  if (connection.destroyed) return;
  connection.on('error', () => {});
  if (!(connection instanceof Socket)) return void connection.destroy(new Error('the connection was reset'));
  try {
    // Node cannot reset a socket while it shuts it down.
    if (connection.writableEnded) connection.destroy();
    else connection.resetAndDestroy();
  } catch (error) {
    if (!hasCode(error, 'ERR_INVALID_HANDLE_TYPE')) throw error;
    connection.destroy();
  }
}

/** Calls `listener` at the end of a connection's input. A stream of HTTP/2 also emits `end` when it is cut. */
export function onEnd(connection: Duplex, listener: (isWhole: boolean) => void): void {
  if (connection.readableEnded) listener(!connection.destroyed);
  else connection.once('end', () => listener(!connection.destroyed));
}

/** Copies in both directions until both have ended. A failure of either connection is passed on as a reset. */
export async function joinConnections(one: Duplex, other: Duplex): Promise<void> {
  const pass = async (from: Duplex, to: Duplex): Promise<void> => {
    from.on('data', notePassed).pipe(to, { end: false });
    onEnd(from, (isWhole) => (isWhole ? to.end() : breakOff(to)));
    await finished(from).catch(() => breakOff(to));
  };
  await Promise.all([pass(one, other), pass(other, one)]);
}
