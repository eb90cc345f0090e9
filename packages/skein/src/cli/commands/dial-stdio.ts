import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { addAbortSignal, type Duplex } from 'node:stream';
import { CommandError } from '../../base/command-error.ts';
import type { AccessRequest } from '../../base/engine-api/index.ts';
import { copy } from '../../base/engine-client/demultiplex.ts';
import { ignoring } from '../../base/errors.ts';
import { type Context, command } from '../command/command.ts';
import type { Flags } from '../command/flags.ts';
import { parseKeyLines, wordsWithRole } from './authorized-keys.ts';
import { checkName, deployFlags, roleFlags, roleOf } from './role-flags.ts';

interface Limit {
  readonly path: string;
  readonly body: { readonly Name: string; readonly Key?: string };
}

function limitOf(flags: Flags, { environment }: Context): Limit | undefined {
  const ofRole = ['role', 'logs', ...deployFlags].find((flag) => flags.changed(flag));
  if (flags.changed('key')) {
    if (ofRole) throw new CommandError(`with --key, the swarm decides about the role: remove --${ofRole}`);
    return { path: '/skein/access/key', body: { Name: checkName(flags.text('name')), Key: flags.text('key') } };
  }
  if (!ofRole && !flags.changed('name')) return undefined;
  const role = roleOf(flags.text('name'), flags);
  const key = environment.HOME && keyOfLine(role, environment.HOME);
  return { path: `/skein/access${key ? `?key=${encodeURIComponent(key)}` : ''}`, body: role };
}

/** The forced command of 0.4.0 names no key, but its line has it. That key may have been revoked under another name. */
function keyOfLine(role: AccessRequest, home: string): string | undefined {
  if (process.argv.slice(2).join(' ') !== wordsWithRole(role)) return undefined;
  const text = ignoring(['ENOENT'], () => readFileSync(join(home, '.ssh/authorized_keys'), 'utf8'));
  return parseKeyLines(text ?? '').find((line) => line.role?.Name === role.Name)?.key;
}

/** The daemon keeps the role for as long as the connection lasts. Nothing of the client's may be sent before it has agreed. */
async function limit(socket: Duplex, { path, body }: Limit): Promise<void> {
  const text = JSON.stringify(body);
  const headers = `Host: skein\r\nContent-Type: application/json\r\nContent-Length: ${Buffer.byteLength(text)}`;
  socket.write(`POST ${path} HTTP/1.1\r\n${headers}\r\n\r\n${text}`);
  let answer = '';
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    answer += String(chunk);
    if (answer.includes('\r\n\r\n')) break;
  }
  if (answer.startsWith('HTTP/1.1 204 ')) return;
  const message = /"message":("(?:[^"\\]|\\.)*")/.exec(answer)?.[1];
  const said = message ? JSON.parse(message) : answer.split('\r\n')[0] || 'it closed the connection';
  throw new CommandError(`the daemon does not admit ${body.Name}: ${said}`);
}

export const dialStdio = command(
  'dial-stdio [OPTIONS]',
  'Proxy the stdio stream to the daemon connection, for clients that come through ssh',
  `--key string  Limit the client to the role that the swarm has granted to this fingerprint
  --name string  With --role or --key: the client's name\n${roleFlags}`,
  async (context, flags) => {
    const { client, stdin, out, signal } = context;
    const wanted = limitOf(flags, context);
    const socket = addAbortSignal(signal, await client.dial());
    try {
      if (wanted) await limit(socket, wanted);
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
