/** The part of `swarm update` that sets the webhook, and `swarm test-alert`. */

import { existsSync } from 'node:fs';
import { CommandError } from '../../../base/command-error.ts';
import { EngineError } from '../../../base/engine-client/errors.ts';
import { readBytes, readStandardInput, textOf } from '../../../base/input/files.ts';
import { inputLimits } from '../../../base/input/limited.ts';
import { type Context, command } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';

export const webhookFlag = `
  --alert-webhook string  Address that gets the alarms, or a file with it, or "-" to read it from STDIN (empty for none)`;

/** No error quotes the value, which may be a mistyped secret. */
async function addressOf(value: string, context: Context): Promise<string> {
  if (value === '' || value.includes('://')) return value;
  if (value !== '-' && !existsSync(value))
    throw new CommandError(
      'invalid --alert-webhook: use an address that begins with https:// or http://, a file that exists, or -',
    );
  const { settings } = inputLimits;
  const bytes = value === '-' ? await readStandardInput(context, settings) : readBytes(value, settings);
  const address = textOf('the input of --alert-webhook', bytes).trim();
  if (address === '') throw new CommandError('the input of --alert-webhook is empty: to remove the webhook, use ""');
  return address;
}

function explainAbsence(error: unknown): never {
  if (!(error instanceof EngineError) || error.status !== 404) throw error;
  throw new CommandError('this daemon sends no alarms: upgrade Skein on the managers', 1, { cause: error });
}

export async function updateWebhook(context: Context, flags: Flags): Promise<void> {
  if (!flags.changed('alert-webhook')) return;
  const Address = await addressOf(flags.text('alert-webhook'), context);
  await context.client.send('/skein/webhook', { body: { Address } }).catch(explainAbsence);
}

export const testAlert = command('test-alert', 'Send a test to the webhook for alarms', '', async ({ client, out }) => {
  await client.send('/skein/webhook/test').catch(explainAbsence);
  out.write('The webhook has taken the test.\n');
});
