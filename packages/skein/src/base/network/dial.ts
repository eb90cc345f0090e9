/**
 * Connects to a host that may have several addresses (RFC 8305). Node gives up each address but the last after 250 ms, so
 * that it cannot reach a distant host. Here, earlier attempts continue beside later ones.
 */
import { lookup } from 'node:dns/promises';
import { connect, type Socket } from 'node:net';

/** Head start of each attempt, in milliseconds, as in Go. */
const headStartMs = 300;
const keepAliveMs = 30_000;

/** Tests replace these. */
export interface Dialing {
  readonly lookup: (host: string) => Promise<readonly { address: string; family: number }[]>;
  readonly connect: (port: number, address: string) => Socket;
}

const system: Dialing = {
  lookup: (host) => lookup(host, { all: true }),
  connect: (port, host) => connect({ port, host, noDelay: true, keepAlive: true, keepAliveInitialDelay: keepAliveMs }),
};

/** @returns the first connection that is established. @throws the error of the lookup, or the most telling one of connect(2). */
export async function dial(host: string, port: number, timeoutMs: number, dialing = system): Promise<Socket> {
  const waiting = alternating(await dialing.lookup(host));
  const running = new Set<Socket>();
  const errors: NodeJS.ErrnoException[] = [];
  const { promise, resolve, reject } = Promise.withResolvers<Socket>();
  let headStart: NodeJS.Timeout | undefined;
  const next = (): void => {
    clearTimeout(headStart);
    const address = waiting.shift();
    if (address === undefined) {
      // Many hosts have no route for one of the families.
      if (running.size === 0) reject(errors.find(({ code }) => !noRoute.includes(code)) ?? errors[0]);
      return;
    }
    const socket = dialing.connect(port, address);
    const failed = (error: Error): void => {
      errors.push(error);
      running.delete(socket);
      next();
    };
    running.add(socket);
    socket.once('error', failed).once('connect', () => {
      running.delete(socket.off('error', failed));
      resolve(socket);
    });
    headStart = setTimeout(next, headStartMs);
  };
  const deadline = setTimeout(() => reject(new Error(`dial tcp ${host}:${port}: i/o timeout`)), timeoutMs);
  try {
    next();
    return await promise;
  } finally {
    clearTimeout(deadline);
    clearTimeout(headStart);
    for (const socket of running) socket.destroy();
  }
}

const noRoute: readonly unknown[] = ['ENETUNREACH', 'EADDRNOTAVAIL', 'EAFNOSUPPORT'];

/** @returns the addresses in their order, but with the two families in turn. */
function alternating(found: Awaited<ReturnType<Dialing['lookup']>>): string[] {
  const first = found.filter(({ family }) => family === found[0]?.family);
  const second = found.filter((entry) => !first.includes(entry));
  return found.flatMap((_, position) => [first[position], second[position]].flatMap((entry) => entry?.address ?? []));
}
