import { CommandError } from '../../../base/command-error.ts';
import type { ExecCreate } from '../../../base/engine-api/index.ts';
import { containerPath } from '../../../base/engine-client/containers.ts';
import { type Context, command } from '../../command/command.ts';
import { SilentExit } from '../../command/errors.ts';
import type { Flags } from '../../command/flags.ts';
import { environmentOf } from '../environment.ts';
import { requireTerminal, runSession } from './session.ts';

/** `exec`. Exits with the process's exit code, or with 1 if the daemon rejects the request, as in docker. */
export const exec = command(
  'exec [OPTIONS] CONTAINER COMMAND [ARG...]',
  'Execute a command in a running container',
  `
  -d, --detach          Detached mode: run command in the background
  --detach-keys string  Override the key sequence for detaching a container
  -e, --env list        Set environment variables
  --env-file list       Read in a file of environment variables
  -i, --interactive     Keep STDIN open even if not attached
  --privileged          Give extended privileges to the command
  -t, --tty             Allocate a pseudo-TTY
  -u, --user string     Username or UID (format: "<name|uid>[:<group|gid>]")
  -w, --workdir string  Working directory inside the container
  `,
  async (context, flags, [container = '', ...words]) => {
    const detach = flags.on('detach');
    const session = { tty: flags.on('tty'), stdin: flags.on('interactive') && !detach };
    // Checked first, so that an unknown container is reported before a missing terminal.
    await context.client.text('GET', `${containerPath(container)}/json`);
    if (!detach) requireTerminal(context, session.tty, session.stdin);
    const body: ExecCreate = {
      ...execBody(context, flags, words, session),
      Privileged: flags.on('privileged'),
      AttachStdout: !detach,
      AttachStderr: !detach,
      DetachKeys: flags.text('detach-keys'),
    };
    const { Id: id } = await context.client.post(`${containerPath(container)}/exec`, { body });
    if (!id) throw new CommandError('exec ID empty');
    if (detach) {
      await context.client.send(`/exec/${id}/start`, { body: { Detach: true, Tty: session.tty } });
      return;
    }
    await attachExec(context, id, session, flags.text('detach-keys'));
  },
  { interspersed: false },
);

/** @returns the request to create an attached exec, from the flags that all exec commands have. */
export function execBody(
  context: Context,
  flags: Flags,
  words: readonly string[],
  session: { tty: boolean; stdin: boolean },
): ExecCreate {
  const size = session.tty ? consoleSize(context) : undefined;
  return {
    User: flags.text('user'),
    Tty: session.tty,
    AttachStdin: session.stdin,
    AttachStdout: true,
    AttachStderr: true,
    Env: environmentOf(context, flags, 'env'),
    WorkingDir: flags.text('workdir'),
    Cmd: [...words],
    ...(size && { ConsoleSize: size }),
  };
}

/** Starts an exec and connects the terminal to it. @throws SilentExit with its exit code, unless that is 0. */
export async function attachExec(
  context: Context,
  id: string,
  session: { tty: boolean; stdin: boolean },
  detachKeys: string,
): Promise<void> {
  const size = session.tty ? consoleSize(context) : undefined;
  const { socket } = await context.client.hijack(`/exec/${id}/start`, {
    body: { Detach: false, Tty: session.tty, ...(size && { ConsoleSize: size }) },
  });
  const end = await runSession(context, socket, {
    ...session,
    detachKeys,
    resize: (h, w) => context.client.send(`/exec/${id}/resize`, { query: { h, w } }),
  });
  if (end === 'detached') throw new CommandError('read escape sequence');
  const { ExitCode, Running } = await context.client.get(`/exec/${id}/json`);
  if (Running || typeof ExitCode !== 'number')
    throw new CommandError('lost the command: the connection ended before it did, and it may still run', 255);
  if (ExitCode !== 0) throw new SilentExit(ExitCode);
}

function consoleSize(context: Context): [number, number] | undefined {
  const { isTTY, rows, columns } = context.out as NodeJS.WriteStream;
  return isTTY ? [rows, columns] : undefined;
}
