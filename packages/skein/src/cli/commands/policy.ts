/** `skein policy`: explains the `skein.policy.*` labels. Its commands change nothing. */

import { CommandError } from '../../base/command-error.ts';
import { commandToSet, type PolicySuggestions, type Suggestion } from '../../base/policy/index.ts';
import { jsonText } from '../../base/text/json-text.ts';
import { humanDuration } from '../../base/time/duration.ts';
import { askReport, type Reports } from '../client/answers.ts';
import { type Context, command } from '../command/command.ts';
import { SilentExit } from '../command/errors.ts';
import type { Flags } from '../command/flags.ts';
import { printableData } from '../output/terminal.ts';
import { alignColumns, verdictWords } from './flows.ts';

const formatFlag = '--format string  Format output: "json", or text by default';

/** Prints the answer of a route as JSON, or with `asText`. */
async function show<Route extends keyof Reports>(
  { client, out }: Context,
  flags: Flags,
  [route, query]: [Route, Record<string, string>],
  asText: (answer: Reports[Route]) => string,
): Promise<Reports[Route]> {
  const format = flags.text('format');
  if (!['', 'json'].includes(format)) throw new CommandError(`invalid --format "${format}": use json`);
  const answer = await askReport(client, route, { query });
  out.write(format === 'json' ? `${jsonText(answer, true)}\n` : asText(printableData(answer)));
  return answer;
}

const lines = (all: readonly string[]): string => all.map((line) => `${line}\n`).join('');
const warningLines = (all: readonly string[]): string => lines(all.map((text) => `Warning: ${text}`));

const check = command(
  'check [OPTIONS] CLIENT SERVER[:PORT]',
  'Say whether the policy allows a connection, and which label would allow it',
  formatFlag,
  async (context, flags, [from = '', to = '']) => {
    const { decisions } = await show(context, flags, ['GET /skein/policy/check', { from, to }], (answer) => {
      context.err.write(warningLines(answer.warnings));
      return lines(
        answer.decisions.flatMap(({ verdict, network, reason, command: remedy }) => [
          `${from} -> ${to}${network && ` on ${network}`}: ${verdictWords[verdict]}, because ${reason}`,
          ...(remedy === undefined ? [] : [`  To allow it: ${remedy}`]),
        ]),
      );
    });
    // DNS may lead a client over any of the shared networks.
    if (decisions.some(({ verdict }) => verdict === 'deny')) throw new SilentExit(1);
  },
);

const status = command(
  'status [OPTIONS]',
  'Show which version of the rules each node enforces',
  formatFlag,
  async (context, flags) => {
    await show(context, flags, ['GET /skein/policy', {}], ({ nodes, warnings }) => {
      context.err.write(warningLines(warnings));
      const rows = nodes.map(({ hostname, state, version, problem }) => [hostname, state, version || '-', problem]);
      return alignColumns([['NODE', 'STATE', 'VERSION', 'PROBLEM'], ...rows], 4);
    });
  },
);

const suggest = command(
  'suggest [OPTIONS] STACK|SERVICE|NETWORK',
  'Print the labels that allow the audited connections',
  formatFlag,
  async (context, flags, [name = '']) => {
    await show(context, flags, ['GET /skein/policy/suggest', { name }], (answer) => {
      context.err.write(
        warningLines(answer.missing.map(({ node, reason }) => `connections on ${node} may be missing: ${reason}`)),
      );
      return suggestionText(answer, name, Date.now());
    });
  },
);

/** @returns a file to deploy together with the stack's own; commands for a service or network. */
export function suggestionText(
  { suggestions, since, nodes, missing }: PolicySuggestions,
  name: string,
  now: number,
): string {
  // The key of a network with a `name` of its own is known only to the stack file.
  const isInFile = (each: Suggestion) => each.stack === name && each.name.startsWith(`${name}_`);
  const section = (kind: Suggestion['kind'], path: readonly string[]) => {
    const found = suggestions.filter((each) => each.kind === kind && isInFile(each));
    return found.length === 0 ? [] : [`${kind}s:`, ...found.flatMap((each) => yamlOf(each, path))];
  };
  const file = [...section('service', ['deploy', 'labels']), ...section('network', ['labels'])];
  const period = humanDuration(Math.max(0, now - Date.parse(since))).toLowerCase();
  return lines([
    `# Observed for ${period}, since ${since}, on ${nodes.join(', ') || 'no node'}.`,
    ...missing.map(({ node, reason }) => `# Incomplete: ${node} (${reason}).`),
    ...suggestions.flatMap((each) => each.notes.map((note) => `# ${each.name}: ${note}.`)),
    ...file,
    ...suggestions
      .filter((each) => !isInFile(each))
      .map(({ kind, name: owner, labels }) => `${file.length > 0 ? '# ' : ''}${commandToSet(kind, owner, labels)}`),
  ]);
}

function yamlOf({ name, stack, labels }: Suggestion, path: readonly string[]): string[] {
  const key = name.slice(stack.length + 1);
  // YAML reads plain words such as "no" or "1" as other types.
  const keys = [
    /^(?!(?:true|false|null|yes|no|on|off|y|n)$)[a-z][\w-]*$/i.test(key) ? key : JSON.stringify(key),
    ...path,
  ];
  const indent = (depth: number) => '  '.repeat(depth + 1);
  return [
    ...keys.map((each, depth) => `${indent(depth)}${each}:`),
    ...Object.entries(labels).map(([label, value]) => `${indent(keys.length)}${label}: ${JSON.stringify(value)}`),
  ];
}

export const policyCommands = [check, status, suggest];
