/** Turns the flags of the `stack` commands into the options of compose/. */
import { readStandardInput } from '../../../base/input/files.ts';
import { inputLimits } from '../../../base/input/limited.ts';
import { parseDuration } from '../../../base/input/units.ts';
import type { Target } from '../../../compose/deploy/target.ts';
import type { Stack } from '../../../compose/read/load.ts';
import type { LoadOptions, Surroundings } from '../../../compose/read/reading.ts';
import { checkedName } from '../../../compose/stack-objects.ts';
import type { Context } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';
import { StackReporter } from './reporter.ts';

export const fileFlags = `
  --compose                   Read the files as "docker compose" does: with .env, build, depends_on, devices and more
  -c, --compose-file strings  Path to a Compose file, or "-" to read from stdin
  --env-file list             Read the variables of the Compose files from this file instead of .env
  --profile strings           Include the services of this profile
`;

const surroundingsOf = ({ environment, signal, stdin, err }: Context): Surroundings => ({
  environment,
  readInput: () => readStandardInput({ stdin, signal }, inputLimits.project),
  warn: (line) => err.write(`${line}\n`),
});

/** Reads the stack that `fileFlags` choose. */
export async function readStack(context: Context, flags: Flags, options: LoadOptions): Promise<Stack> {
  const { loadStack } = await import('../../../compose/index.ts');
  const files = { compose: flags.on('compose'), envFiles: flags.list('env-file'), profiles: flags.list('profile') };
  return await loadStack(surroundingsOf(context), flags.list('compose-file'), { ...files, ...options });
}

/** @returns the name that a deployment of these files would have. It leaves their warnings to the deployment. */
export async function readProjectName(context: Context, files: string[], envFiles: string[]): Promise<string> {
  const { loadStack } = await import('../../../compose/index.ts');
  const silent = { ...surroundingsOf(context), warn: () => undefined };
  return (await loadStack(silent, files, { compose: true, envFiles, profiles: ['*'] })).name;
}

export const timeoutFlag = '--wait-timeout duration  Fail if the services have not converged after this time';

export const timeoutMsOf = (flags: Flags): number =>
  flags.changed('wait-timeout') ? parseDuration(flags.text('wait-timeout')) / 1e6 : 0;

/** A dry run shows no progress. */
export function targetOf(context: Context, name: string, { isQuiet = false, isDryRun = false } = {}): Target {
  const reporter = new StackReporter(context, isQuiet || isDryRun);
  return { stack: checkedName(name), client: context.client, signal: context.signal, reporter, isDryRun };
}
