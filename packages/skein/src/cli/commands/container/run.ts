import { CommandError } from '../../../base/command-error.ts';
import { EngineError } from '../../../base/engine-client/errors.ts';
import { type Context, command } from '../../command/command.ts';
import { usageExitCode } from '../../command/errors.ts';
import type { Flags } from '../../command/flags.ts';
import { pullImage } from '../image.ts';
import { attachTo } from './attach.ts';
import { createBody, createFlags } from './run-flags.ts';
import { requireTerminal } from './session.ts';

/** Exit codes for a command that cannot be executed and for one that does not exist (POSIX sh, docker run). */
const cannotRun = 126;
const notFound = 127;

export const create = command(
  'create [OPTIONS] IMAGE [COMMAND] [ARG...]',
  'Create a new container',
  createFlags,
  async (context, flags, [image = '', ...words]) => {
    context.out.write(`${await createContainer(context, flags, image, words)}\n`);
  },
  { interspersed: false },
);

/** `run`. Exits with the container's exit code, or with 125 to 127 if the daemon rejects the request, as in docker. */
export const run = command(
  'run [OPTIONS] IMAGE [COMMAND] [ARG...]',
  'Create and run a new container from an image',
  `
  ${createFlags}
  -d, --detach          Run container in background and print container ID
  --detach-keys string  Override the key sequence for detaching a container
  --sig-proxy bool=true Proxy SIGINT and SIGTERM to the process
  `,
  async (context, flags, [image = '', ...words]) => {
    // Checked before creating a container that nobody would remove.
    if (!flags.on('detach')) requireTerminal(context, flags.on('tty'), flags.on('interactive'));
    const id = await refusedAs(() => createContainer(context, flags, image, words));
    const start = () => refusedAs(() => context.client.send(`/containers/${id}/start`, { signal: null }));
    if (flags.on('detach')) {
      await start();
      context.out.write(`${id}\n`);
      return;
    }
    const container = await context.client.get(`/containers/${id}/json`);
    await attachTo(context, id, container, {
      stdin: flags.on('interactive'),
      sigProxy: flags.on('sig-proxy'),
      detachKeys: flags.text('detach-keys'),
      start,
    });
  },
  { interspersed: false },
);

async function createContainer(
  context: Context,
  flags: Flags,
  image: string,
  words: readonly string[],
): Promise<string> {
  const pull = flags.text('pull');
  if (!['always', 'missing', 'never'].includes(pull)) throw new CommandError(`invalid pull option: '${pull}'`);
  const query = { name: flags.text('name') };
  const body = createBody(context, flags, image, words);
  const call = async (): Promise<string> => {
    const created = await context.client.post('/containers/create', { query, body });
    for (const warning of created.Warnings ?? []) context.err.write(`WARNING: ${warning}\n`);
    return created.Id ?? '';
  };
  if (pull === 'always') await pullImage(context, image, context.err);
  try {
    return await call();
  } catch (error) {
    const isMissing = error instanceof EngineError && error.status === 404 && /No such image/i.test(error.message);
    if (!isMissing || pull !== 'missing') throw error;
    context.err.write(`Unable to find image '${image}' locally\n`);
    await pullImage(context, image, context.err);
    return await call();
  }
}

async function refusedAs<T>(action: () => Promise<T>): Promise<T> {
  try {
    return await action();
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    const isAbsent = /executable file not found|no such file or directory/.test(error.message);
    const isForbidden = /permission denied|is a directory/i.test(error.message);
    const code = isAbsent ? notFound : isForbidden ? cannotRun : usageExitCode;
    throw new CommandError(error.message, code, { cause: error });
  }
}
