import { wrap } from '../output/text.ts';
import type { Command } from './command.ts';
import type { FlagSpec } from './flags.ts';

/** Width that flag descriptions are wrapped to (pflag's FlagUsagesWrapped on an 80-column terminal). */
const columns = 80;

/** @returns a command's `--help`, in docker's layout. */
export function commandHelp(path: string, command: Command, aliases: readonly string[]): string {
  const sections = [`Usage:  ${usageLine(path, command)}`, command.summary];
  if (aliases.length > 1) sections.push(`Aliases:\n  ${aliases.join(', ')}`);
  const flags = command.hasDefaults ? command.flags : command.flags.map(({ initial: _initial, ...flag }) => flag);
  if (flags.length > 0) sections.push(`Options:\n${flagLines(flags)}`);
  return `${sections.join('\n\n')}\n`;
}

/** @returns `skein service ls [OPTIONS]`. */
export function usageLine(path: string, command: Command): string {
  return command.usage ? `${path} ${command.usage}` : path;
}

/** @returns the help of a group: its commands. */
export function groupHelp(path: string, group: HelpEntry, commands: readonly Command[]): string {
  return [
    `Usage:  ${path} COMMAND`,
    group.summary,
    `Commands:\n${entryLines(commands)}`,
    `Run '${path} COMMAND --help' for more information on a command.`,
  ]
    .join('\n\n')
    .concat('\n');
}

/** A command in a list of commands. */
export interface HelpEntry {
  readonly name: string;
  readonly summary: string;
}

/** @returns `  name        summary` lines, sorted by name. */
export function entryLines(entries: readonly HelpEntry[]): string {
  const width = Math.max(...entries.map((entry) => entry.name.length), 9) + 3;
  return [...entries]
    .sort((left, right) => (left.name < right.name ? -1 : 1))
    .map((entry) => `  ${entry.name.padEnd(width)}${entry.summary}`)
    .join('\n');
}

/** @returns one line per flag, with long descriptions wrapped and indented. */
export function flagLines(flags: readonly FlagSpec[]): string {
  const sorted = [...flags].sort((left, right) => (left.name < right.name ? -1 : 1));
  const heads = sorted.map((flag) => {
    const short = flag.short ? `-${flag.short}, ` : '    ';
    return `  ${short}--${flag.name}${flag.kind === 'bool' ? '' : ` ${flag.kind}`}`;
  });
  const width = Math.max(...heads.map((head) => head.length)) + 3;
  return sorted
    .map((flag, index) => {
      const text = `${flag.summary}${initialText(flag)}`;
      const lines = wrap(text, Math.max(columns - width, 24));
      return `${heads[index]?.padEnd(width)}${lines.join(`\n${' '.repeat(width)}`)}`.trimEnd();
    })
    .join('\n');
}

function initialText(flag: FlagSpec): string {
  if (!flag.initial || (flag.initial === '0' && flag.kind.startsWith('uint'))) return '';
  return flag.kind === 'string' ? ` (default ${JSON.stringify(flag.initial)})` : ` (default ${flag.initial})`;
}
