import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { CommandError } from '../../../base/command-error.ts';
import { type Context, command } from '../../command/command.ts';
import { program } from '../../program.ts';
import { updateSwarm } from './settings.ts';

export async function printUnlockKey(context: Context): Promise<void> {
  const key = (await context.client.get('/swarm/unlockkey')).UnlockKey ?? '';
  context.out.write(
    `To unlock a swarm manager after it restarts, run the \`${program} swarm unlock\`\ncommand and provide the following key:\n\n` +
      `    ${key}\n\nRemember to store this key in a password manager, since without it you\nwill not be able to restart the manager.\n`,
  );
}

export const unlockKey = command(
  'unlock-key [OPTIONS]',
  'Manage the unlock key',
  `
  -q, --quiet  Only display token
  --rotate     Rotate unlock key
  `,
  async (context, flags) => {
    if (flags.on('rotate')) {
      await updateSwarm(context, (spec) => spec, { rotateManagerUnlockKey: true });
      if (!flags.on('quiet')) context.out.write('Successfully rotated manager unlock key.\n\n');
    }
    const key = (await context.client.get('/swarm/unlockkey')).UnlockKey ?? '';
    if (key === '') throw new CommandError('no unlock key is set');
    if (flags.on('quiet')) context.out.write(`${key}\n`);
    else await printUnlockKey(context);
  },
);

export const unlock = command('unlock', 'Unlock swarm', '', async (context) => {
  const key = await askForKey(context);
  await context.client.send('/swarm/unlock', { body: { UnlockKey: key } });
});

async function askForKey(context: Context): Promise<string> {
  const state = (await context.client.get('/info')).Swarm?.LocalNodeState;
  if (state === 'inactive') throw new CommandError('Error: This node is not part of a swarm');
  if (state !== 'locked') throw new CommandError('Error: swarm is not locked');
  return await readUnlockKey(context, 'no unlock key was entered');
}

/** Reads the key from standard input, without showing it on a terminal. @param missing the error if the input ends first. */
export async function readUnlockKey({ stdin, out, signal }: Omit<Context, 'client'>, missing: string): Promise<string> {
  const isTerminal = 'setRawMode' in stdin && 'isTTY' in stdin && stdin.isTTY === true;
  if (isTerminal) out.write('Please enter unlock key: ');
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: stdin, output: silent, terminal: isTerminal, signal });
  try {
    // Ctrl-C on a terminal ends the input.
    for await (const line of lines) return line.trim();
    throw new CommandError(missing);
  } finally {
    lines.close();
    if (isTerminal) out.write('\n');
  }
}
