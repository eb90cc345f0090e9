/**
 * Clients that never retry: `node visitors.ts ROOT PACE NAME SOCKET_NAME ADDRESS…`. Until SIGTERM, it asks each address for NAME over a new
 * connection, a kept one, and one with HTTP/2, and keeps a WebSocket to SOCKET_NAME open there. Then it prints a Visits.
 * The pace `steady` is ten requests a second on each. `hasty` makes no pause.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:http2';
import { Agent, get } from 'node:https';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TLSSocket } from 'node:tls';

export interface Visits {
  /** A status or an error → how often. */
  readonly results: Record<string, number>;
  /** The serial numbers of the certificates that each address has shown. */
  readonly serials: Record<string, string[]>;
  /** The WebSockets that still echo at the end. */
  readonly openSockets: number;
  /** How often a kept connection has ended, so that the next request needed another. */
  readonly reconnections: number;
}

export type Pace = 'steady' | 'hasty';

export const visitingNotice = 'visiting';

async function visit(
  root: string,
  pace: string,
  name: string,
  socketName: string,
  addresses: string[],
): Promise<Visits> {
  const common = { ca: readFileSync(root), timeout: 60_000 };
  const results: Record<string, number> = {};
  const serials = new Map(addresses.map((address) => [address, new Set<string>()]));
  let reconnections = -2 * addresses.length;
  const stopped = new AbortController();
  process.once('SIGTERM', () => stopped.abort());
  const ask = (host: string, agent: Agent | false): Promise<string> =>
    new Promise((resolve) => {
      const call = get({ ...common, host, agent, servername: name, headers: { host: name } }, (response) => {
        if (agent && !call.reusedSocket) reconnections++;
        const serial = (response.socket as TLSSocket).getPeerX509Certificate()?.serialNumber;
        if (serial) serials.get(host)?.add(serial);
        response.resume().once('close', () => resolve(response.complete ? String(response.statusCode) : 'cut off'));
      });
      call.on('error', (error) => resolve(error.message)).once('timeout', () => call.destroy(new Error('timeout')));
    });
  const askingWithHttp2 = (host: string): (() => Promise<string>) => {
    const open = () => {
      reconnections++;
      // Its requests get the error, too.
      return connect(`https://${host}`, { ca: common.ca, servername: name }).on('error', () => {});
    };
    let session = open();
    return () =>
      new Promise((resolve) => {
        if (session.closed || session.destroyed) session = open();
        const stream = session.request({ ':authority': name });
        let status = 'cut off';
        stream.once('response', (headers) => {
          status = String(headers[':status']);
        });
        stream.setTimeout(common.timeout, () => stream.destroy(new Error('timeout')));
        stream.on('error', (error) => resolve(`HTTP/2: ${error.message}`));
        stream.resume().once('close', () => resolve(status));
      });
  };
  const open = async (host: string): Promise<Duplex> => {
    const headers = { host: socketName, connection: 'Upgrade', upgrade: 'websocket' };
    const [, socket] = await once(
      get({ ...common, timeout: 0, host, agent: false, servername: socketName, headers }),
      'upgrade',
    );
    return socket.on('error', () => socket.destroy());
  };
  const sockets = await Promise.all(addresses.map(open));
  console.error(visitingNotice);
  const repeat = async (request: () => Promise<string>): Promise<void> => {
    for (; !stopped.signal.aborted; await sleep(pace === 'hasty' ? 0 : 100)) {
      const result = await request();
      results[result] = (results[result] ?? 0) + 1;
    }
  };
  const agent = new Agent({ keepAlive: true });
  const ways = addresses.flatMap((host) => [() => ask(host, false), () => ask(host, agent), askingWithHttp2(host)]);
  await Promise.all(ways.map(repeat));
  const echoes = async (socket: Duplex): Promise<boolean> => {
    if (!socket.writable) return false;
    socket.write('hello\n');
    return await Promise.race([once(socket, 'data').then(Boolean, () => false), sleep(5000, false)]);
  };
  const openSockets = (await Promise.all(sockets.map(echoes))).filter(Boolean).length;
  const shown = Object.fromEntries([...serials].map(([host, own]) => [host, [...own]]));
  return { results, serials: shown, openSockets, reconnections };
}

if (import.meta.main) {
  const [root = '', pace = '', name = '', socketName = '', ...addresses] = process.argv.slice(2);
  process.stdout.write(JSON.stringify(await visit(root, pace, name, socketName, addresses)), () => process.exit());
}
