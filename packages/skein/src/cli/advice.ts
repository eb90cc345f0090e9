/** Adds the right command to the errors of people who type what they know from one machine. */
import { CommandError } from '../base/command-error.ts';
import { nameOf } from '../compose/stack-objects.ts';
import type { Client } from './client/client.ts';
import { program } from './program.ts';

/** For each command of containers, the command that does the same for a service. */
const forServices: Readonly<Record<string, string>> = {
  exec: 'service exec',
  logs: 'service logs',
  restart: 'service update --force',
};
const initAdvice = /Use "(?:docker|skein) swarm init".* try again\.?/;

export interface Attempt {
  readonly client: Client;
  readonly group: string;
  readonly command: string;
  readonly args: readonly string[];
}

/** @returns the error, with advice if there is some. */
export async function advised(error: CommandError, attempt: Attempt): Promise<CommandError> {
  const { message, exitCode } = error;
  const withText = (text: string): CommandError => new CommandError(text, exitCode, { cause: error });
  // A second swarm is rarely what someone wants whose context leads to a former manager.
  if (initAdvice.test(message) && attempt.client.host.kind === 'ssh') {
    const remedy = `Choose a manager with "${program} cluster connect ssh://USER@MANAGER", or see "${program} cluster create".`;
    return withText(message.replace(initAdvice, remedy));
  }
  const hints = await serviceHints(message, attempt);
  return hints.length === 0 ? error : withText([message, ...hints].join('\n'));
}

async function serviceHints(message: string, { client, group, command, args }: Attempt): Promise<string[]> {
  const instead = group === 'container' ? forServices[command] : undefined;
  if (group !== 'service' && instead === undefined) return [];
  const lines = message
    .split('\n')
    .filter((line) => /no such (?:container|service|task)|service \S+ not found/i.test(line));
  // Without the number of `web.2` and `web=2`.
  const names = args.map((word) => word.replace(/[.=]\d+$/, ''));
  const missing = names.filter((name) => lines.some((line) => line.split(/[\s:"]+|[.=]\d+\b/).includes(name)));
  if (missing.length === 0) return [];
  // A worker has no list, and the first error is the one that counts.
  const services = (await client.list('/services').catch(() => [])).map(nameOf);
  return [...new Set(missing)].flatMap((name) => {
    const meant = services.filter((each) => (instead && each === name) || each.endsWith(`_${name}`));
    if (instead) return meant.map((each) => `${each} is a service. Use: ${program} ${instead} ${each}`);
    return meant.length === 0 ? [] : `Did you mean ${meant.join(' or ')}?`;
  });
}
