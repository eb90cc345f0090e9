/** Opens connections to a daemon. The modules for TLS and ssh are loaded on demand, as most commands use a socket. */
import type { Agent } from 'node:http';
import { connect, isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import type { SecureContext } from 'node:tls';
import { CommandError } from '../../base/command-error.ts';
import type { Host } from './host.ts';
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

/** @returns an agent for HTTP requests. It reuses connections through ssh, since each one costs a login. */
export async function agentFor(host: Host, environment: Environment): Promise<Agent> {
  const keepAlive = host.kind === 'ssh';
  const agent = new (process.getBuiltinModule('node:http').Agent)({ keepAlive });
  agent.createConnection = await dialer(host, environment);
  // Node's own version needs a TCP socket.
  if (keepAlive) agent.keepSocketAlive = () => true;
  return agent;
}
