import { addAbortSignal, type Duplex } from 'node:stream';
import { CommandError } from '../../base/command-error.ts';
import type { AccessRequest } from '../../base/engine-api/index.ts';
import { copy } from '../../base/engine-client/demultiplex.ts';
import { command } from '../command/command.ts';
import { roleFlags, roleOf } from './role-flags.ts';

/** The daemon keeps the role for as long as the connection lasts. Nothing of the client's may be sent before it has agreed. */
async function limit(socket: Duplex, role: AccessRequest): Promise<void> {
  const body = JSON.stringify(role);
  const headers = `Host: skein\r\nContent-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}`;
  socket.write(`POST /skein/access HTTP/1.1\r\n${headers}\r\n\r\n${body}`);
  let answer = '';
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    answer += String(chunk);
    if (answer.includes('\r\n\r\n')) break;
  }
  if (answer.startsWith('HTTP/1.1 204 ')) return;
  const reason = answer.startsWith('HTTP/1.1 404 ') ? 'upgrade Skein on this host' : answer.trim().split('\n').at(-1);
  throw new CommandError(`the daemon does not give ${role.Name} the role ${role.Role}: ${reason}`);
}

export const dialStdio = command(
  'dial-stdio [OPTIONS]',
  'Proxy the stdio stream to the daemon connection, for clients that come through ssh',
  `--name string  With --role: the client's name in the audit log\n${roleFlags}`,
  async ({ client, stdin, out, signal }, flags) => {
    const isLimited = ['name', 'role', 'logs', 'network', 'stack'].some((flag) => flags.changed(flag));
    const role = isLimited ? roleOf(flags.text('name'), flags) : undefined;
    const socket = addAbortSignal(signal, await client.dial());
    try {
      if (role) await limit(socket, role);
      // The end of the input only closes one direction, since a process in a container may still answer.
      stdin.pipe(socket);
      await copy(socket, out);
    } catch (error) {
      throw error instanceof Error && !(error instanceof CommandError) ? client.explain(error) : error;
    } finally {
      socket.destroy();
      stdin.destroy();
    }
  },
);
