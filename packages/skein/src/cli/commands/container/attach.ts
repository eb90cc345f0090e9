import { CommandError } from '../../../base/command-error.ts';
import type { Container } from '../../../base/engine-api/index.ts';
import { type Context, command } from '../../command/command.ts';
import { SilentExit } from '../../command/errors.ts';
import { signalOf } from '../../command/interruption.ts';
import { forEachName } from '../each.ts';
import { requireTerminal, runSession, type SessionEnd } from './session.ts';

const path = (name: string) => `/containers/${encodeURIComponent(name)}` as const;

export const attach = command(
  'attach [OPTIONS] CONTAINER',
  'Attach local standard input, output, and error streams to a running container',
  `
  --detach-keys string  Override the key sequence for detaching a container
  --no-stdin            Do not attach STDIN
  --sig-proxy bool=true Proxy SIGINT and SIGTERM to the process
  `,
  async (context, flags, [name = '']) => {
    const container = await context.client.get(`${path(name)}/json`);
    if (!container.State?.Running) throw new CommandError('You cannot attach to a stopped container, start it first');
    if (container.State?.Paused) throw new CommandError('You cannot attach to a paused container, unpause it first');
    const stdin = !flags.on('no-stdin') && container.Config?.OpenStdin === true;
    const sigProxy = flags.on('sig-proxy');
    const end = await attachTo(context, name, container, { stdin, sigProxy, detachKeys: flags.text('detach-keys') });
    if (end === 'detached') throw new CommandError('read escape sequence');
    await exitAs(context, name);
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
        await context.client.send(`${path(container)}/start`);
        return container;
      });
    }
    if (names.length > 1) throw new CommandError('you cannot start and attach multiple containers at once');
    const container = await context.client.get(`${path(name)}/json`);
    const stdin = flags.on('interactive') && container.Config?.OpenStdin === true;
    const end = await attachTo(context, name, container, {
      stdin,
      sigProxy: true,
      detachKeys: flags.text('detach-keys'),
      attached: () => context.client.send(`${path(name)}/start`, { signal: null }),
    });
    if (end === 'detached') throw new CommandError('read escape sequence');
    await exitAs(context, name);
  },
);

interface Attachment {
  readonly stdin: boolean;
  readonly detachKeys: string;
  /** Whether SIGINT and SIGTERM go to the container's process. Otherwise, they only end the session. */
  readonly sigProxy: boolean;
  /** Called once the streams are connected. */
  attached?(): Promise<unknown>;
}

/** Connects the terminal to the container. */
export async function attachTo(
  context: Context,
  name: string,
  container: Container,
  { stdin, detachKeys, sigProxy, attached }: Attachment,
): Promise<SessionEnd> {
  const tty = container.Config?.Tty === true;
  requireTerminal(context, tty, stdin);
  const { socket } = await context.client.hijack(`${path(name)}/attach`, {
    query: { stream: true, stdin, stdout: true, stderr: true, detachKeys },
  });
  await attached?.();
  return await runSession(context, socket, {
    tty,
    stdin,
    detachKeys,
    resize: (h, w) => context.client.send(`${path(name)}/resize`, { query: { h, w } }),
    ...(sigProxy && {
      interrupt: () =>
        context.client.send(`${path(name)}/kill`, { query: { signal: signalOf(context.signal) }, signal: null }),
    }),
  });
}

/** Exits with the container's exit code. */
async function exitAs(context: Context, name: string): Promise<void> {
  const ended = await context.client.post(`${path(name)}/wait`, { signal: null });
  const code = ended.StatusCode ?? 0;
  if (code !== 0) throw new SilentExit(code);
}
