/** `skein login` and `skein logout`. */

import { createInterface } from 'node:readline';
import { CommandError } from '../../base/command-error.ts';
import { readStandardInput, textOf } from '../../base/input/files.ts';
import { inputLimits } from '../../base/input/limited.ts';
import { CredentialStore, serverOf } from '../client/credentials.ts';
import { type Context, command } from '../command/command.ts';
import type { Flags } from '../command/flags.ts';

export const login = command(
  'login [OPTIONS] [SERVER]',
  'Authenticate to a registry',
  `
  -p, --password string  Password or personal access token
  --password-stdin       Take the password from stdin
  -u, --username string  Username
  `,
  async (context, flags, [address = '']) => {
    const serveraddress = serverOf(address);
    const store = new CredentialStore(context.environment);
    const given = await givenPassword(context, flags);
    const stored = given || flags.text('username') ? undefined : store.get(serveraddress);
    if (stored) {
      context.out.write('Authenticating with existing credentials...\n');
      try {
        await context.client.send('/auth', { body: { ...stored, serveraddress } });
        context.out.write('Login Succeeded\n');
        return;
      } catch (error) {
        if (!(error instanceof CommandError) || !isTerminal(context)) throw error;
        context.err.write(`Login did not succeed: ${error.message}\n`);
      }
    }
    const username = flags.text('username').trim() || (await ask(context, 'Username', true)).trim();
    if (username.includes(':')) throw new CommandError(`invalid username ${username}: it cannot contain a colon`);
    const password = given || (await ask(context, 'Password', false));
    const answer = await context.client.post('/auth', { body: { username, password, serveraddress } });
    const identitytoken = answer.IdentityToken;
    const plain = store.save(serveraddress, {
      username,
      ...(identitytoken ? { password: '', identitytoken } : { password }),
    });
    if (plain)
      context.err.write(
        `WARNING! Your credentials are stored unencrypted in '${plain}'.\nConfigure a credential helper to remove this warning.\n`,
      );
    context.out.write(`${answer.Status || 'Login Succeeded'}\n`);
  },
);

async function givenPassword(context: Context, flags: Flags): Promise<string> {
  if (!flags.on('password-stdin')) {
    if (flags.changed('password'))
      context.err.write('WARNING! Using --password via the CLI is insecure. Use --password-stdin.\n');
    return flags.text('password');
  }
  if (flags.changed('password')) throw new CommandError('--password and --password-stdin are mutually exclusive');
  if (!flags.text('username')) throw new CommandError('Must provide --username with --password-stdin');
  const input = await readStandardInput(context, inputLimits.settings);
  const password = textOf('standard input', input).replace(/\r?\n$/, '');
  if (password === '') throw new CommandError('the password on standard input is empty');
  return password;
}

const isTerminal = ({ stdin }: Context): boolean => 'isTTY' in stdin && stdin.isTTY === true;

async function ask(context: Context, what: string, echoes: boolean): Promise<string> {
  if (!isTerminal(context))
    throw new CommandError('cannot ask for credentials without a terminal: use --username and --password-stdin');
  // As a terminal without output, readline turns the echo off.
  const lines = createInterface({ input: context.stdin, terminal: !echoes, signal: context.signal });
  context.out.write(`${what}: `);
  try {
    const { value } = await lines[Symbol.asyncIterator]().next();
    context.signal.throwIfAborted();
    if (!value) throw new CommandError(`${what} required`);
    return value;
  } finally {
    lines.close();
    if (!echoes) context.out.write('\n');
  }
}

export const logout = command(
  'logout [SERVER]',
  'Log out from a registry',
  '',
  async (context, _flags, [address = '']) => {
    const server = serverOf(address);
    const wasThere = new CredentialStore(context.environment).erase(server);
    context.out.write(wasThere ? `Removing login credentials for ${server}\n` : `Not logged in to ${server}\n`);
  },
);
