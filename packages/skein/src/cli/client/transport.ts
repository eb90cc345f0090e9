/** Opens connections to a daemon. The modules for TLS and ssh are loaded on demand, as most commands use a socket. */
import type { Agent } from 'node:http';
import { connect, isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import type { SecureContext } from 'node:tls';
import { CommandError } from '../../base/command-error.ts';
import type { Host } from './host.ts';
import type { Logins } from './logins.ts';
import { type Environment, readUserFile } from './settings.ts';

/** @returns a function that opens a connection. @throws CommandError if a TLS file cannot be read. */
export async function dialer(host: Host, environment: Environment): Promise<() => Duplex> {
  if (host.kind === 'unix') return () => connect({ path: host.socketPath });
  if (host.kind === 'ssh') {
    const { SshConnection } = await import('./ssh.ts');
    return () => new SshConnection(host, environment);
  }
  const { address, port, tls } = host;
  if (!tls) return () => connect({ host: address, port, noDelay: true });
  const secure = await import('node:tls');
  const read = (path: string | undefined) => (path === undefined ? undefined : readUserFile(path));
  const files = { ca: read(tls.ca), cert: read(tls.cert), key: read(tls.key) };
  let secureContext: SecureContext;
  try {
    secureContext = secure.createSecureContext(files);
  } catch (cause) {
    throw new CommandError(`cannot use ${tls.cert} with ${tls.key}: ${(cause as Error).message}`, 1, { cause });
  }
  const options = { host: address, port, secureContext, rejectUnauthorized: tls.verify };
  return () => secure.connect({ ...options, ...(!isIP(address) && { servername: address }) }).setNoDelay();
}

export interface Transport {
  readonly agent: Agent;
  /** Only for ssh. */
  readonly logins?: Logins;
}

/** A proxy may close an idle connection just as a request is sent, and most do so after 5 s or more. */
const idleMs = 4_000;

/** Connections over a network are used again, since each new one costs round trips. */
export async function transportFor(host: Host, environment: Environment): Promise<Transport> {
  const dial = await dialer(host, environment);
  if (host.kind === 'ssh') {
    const logins = new (await import('./logins.ts')).Logins(dial);
    return { agent: logins.agent, logins };
  }
  const { Agent } = process.getBuiltinModule('node:http');
  const agent = new Agent(host.kind === 'tcp' ? { keepAlive: true, timeout: idleMs } : {});
  agent.createConnection = dial;
  return { agent };
}
