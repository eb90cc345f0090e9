import { text } from 'node:stream/consumers';
import { CommandError } from '../../../base/command-error.ts';
import { parseAnswer } from '../../../base/engine-api/common.ts';
import type { Container, ContainerExit } from '../../../base/engine-api/index.ts';
import { containerPath } from '../../../base/engine-client/containers.ts';
import { type Context, command } from '../../command/command.ts';
import { SilentExit } from '../../command/errors.ts';
import { signalOf } from '../../command/interruption.ts';
import { forEachName } from '../each.ts';
import { requireTerminal, runSession, type SessionEnd } from './session.ts';

export const attach = command(
  'attach [OPTIONS] CONTAINER',
  'Attach local standard input, output, and error streams to a running container',
  `
  --detach-keys string  Override the key sequence for detaching a container
  --no-stdin            Do not attach STDIN
  --sig-proxy bool=true Proxy SIGINT and SIGTERM to the process
  `,
  async (context, flags, [name = '']) => {
    const container = await context.client.get(`${containerPath(name)}/json`);
    if (!container.State?.Running) throw new CommandError('You cannot attach to a stopped container, start it first');
    if (container.State?.Paused) throw new CommandError('You cannot attach to a paused container, unpause it first');
    const stdin = !flags.on('no-stdin') && container.Config?.OpenStdin === true;
    const sigProxy = flags.on('sig-proxy');
    const end = await attachTo(context, name, container, { stdin, sigProxy, detachKeys: flags.text('detach-keys') });
    if (end === 'detached') throw new CommandError('read escape sequence');
  },
);

export const start = command(
  'start [OPTIONS] CONTAINER [CONTAINER...]',
  'Start one or more stopped containers',
  `
  -a, --attach          Attach STDOUT/STDERR and forward signals
  --detach-keys string  Override the key sequence for detaching a container
  -i, --interactive     Attach container's STDIN
  `,
  async (context, flags, names) => {
    const [name = ''] = names;
    if (!flags.on('attach') && !flags.on('interactive')) {
      return await forEachName(context, names, async (container) => {
        await context.client.send(`${containerPath(container)}/start`);
        return container;
      });
    }
    if (names.length > 1) throw new CommandError('you cannot start and attach multiple containers at once');
    const container = await context.client.get(`${containerPath(name)}/json`);
    const stdin = flags.on('interactive') && container.Config?.OpenStdin === true;
    const end = await attachTo(context, name, container, {
      stdin,
      sigProxy: true,
      detachKeys: flags.text('detach-keys'),
      start: () => context.client.send(`${containerPath(name)}/start`, { signal: null }),
    });
    if (end === 'detached') throw new CommandError('read escape sequence');
  },
);

interface Attachment {
  readonly stdin: boolean;
  readonly detachKeys: string;
  /** Whether SIGINT and SIGTERM go to the container's process. Otherwise, they only end the session. */
  readonly sigProxy: boolean;
  /** Starts the container, once the streams are connected. */
  start?(): Promise<unknown>;
}

/** Connects the terminal to the container. @throws SilentExit with the container's exit code, unless that is 0. */
export async function attachTo(
  context: Context,
  name: string,
  container: Container,
  { stdin, detachKeys, sigProxy, start }: Attachment,
): Promise<SessionEnd> {
  const tty = container.Config?.Tty === true;
  requireTerminal(context, tty, stdin);
  // After a detach or an error, open requests would keep the program alive as long as the container.
  using opened = new DisposableStack();
  const { socket } = await context.client.hijack(`${containerPath(name)}/attach`, {
    query: { stream: true, stdin, stdout: true, stderr: true, detachKeys },
  });
  opened.defer(() => void socket.destroy());
  const afterStart = container.HostConfig?.AutoRemove ? 'removed' : 'next-exit';
  const { exit } = await watchExit(context, name, start ? afterStart : 'not-running', opened);
  await start?.();
  const end = await runSession(context, socket, {
    tty,
    stdin,
    detachKeys,
    resize: (h, w) => context.client.send(`${containerPath(name)}/resize`, { query: { h, w } }),
    ...(sigProxy && {
      interrupt: () =>
        context.client.send(`${containerPath(name)}/kill`, {
          query: { signal: signalOf(context.signal) },
          signal: null,
        }),
    }),
  });
  if (end === 'detached') return end;
  const { StatusCode: code, Error: failure } = parseAnswer<ContainerExit>(await exit) ?? {};
  if (failure?.Message) throw new CommandError(failure.Message);
  if (typeof code !== 'number') throw new CommandError(`no exit code has arrived: see skein inspect ${name}`);
  if (code !== 0) throw new SilentExit(code);
  return end;
}

/**
 * Resolves when the daemon has begun to wait, which it confirms with the header of its answer. A later request would
 * miss a quick exit, or find the container removed.
 */
async function watchExit(
  { client }: Context,
  name: string,
  condition: string,
  owner: DisposableStack,
): Promise<{ readonly exit: Promise<string> }> {
  const { body } = await client.call('POST', `${containerPath(name)}/wait`, { query: { condition }, signal: null });
  owner.defer(() => void body.destroy());
  const exit = text(body);
  // The caller sees a failure when it needs the exit code.
  exit.catch(() => undefined);
  return { exit };
}
