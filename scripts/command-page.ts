/** Renders the help of every command as the sections of docs/reference/commands.md. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { CommandGroup } from '../packages/skein/src/cli/command/command.ts';
import { commandHelp } from '../packages/skein/src/cli/command/help.ts';
import { labCommands } from '../packages/skein/src/cli/commands/lab.ts';
import { groups, shortcutOnly, shortcuts } from '../packages/skein/src/cli/tree.ts';

interface Entry {
  /** The words after `skein`. */
  readonly words: string;
  readonly help: string;
}

/** The program adds commands that are in no table, and only its help names them. */
function askForHelp(words: string): Entry {
  const main = join(import.meta.dirname, '../packages/skein/src/main.ts');
  const args = ['--conditions=source', main, ...words.split(' ').filter(Boolean), '--help'];
  return { words, help: execFileSync(process.execPath, args, { encoding: 'utf8', timeout: 120_000 }) };
}

const commandsIn = ({ help }: Entry): string[] =>
  [...help.matchAll(/^ {2}([a-z][a-z-]*) {2}/gm)].map(([, name = '']) => name);

/** The lab's commands without a summary are only for the lab itself. */
const lab = { name: 'lab', load: async () => labCommands('').filter(({ summary }) => summary !== '') };

async function entriesOf(group: Pick<CommandGroup, 'name' | 'load'>): Promise<Entry[]> {
  return (await group.load()).map((command) => {
    const grouped = shortcutOnly.has(`${group.name} ${command.name}`) ? [] : [command.name, ...command.aliases];
    const short = shortcuts.filter((each) => each.group === group.name && each.command === command.name);
    const names = [...grouped.map((name) => `${group.name} ${name}`), ...short.map(({ name }) => name)];
    const paths = names.map((name) => `skein ${name}`);
    return { words: names[0] ?? '', help: commandHelp(paths[0] ?? '', command, paths) };
  });
}

function contents(entries: readonly Entry[]): string {
  const link = ({ words }: Entry): string => `[${words.split(' ').at(-1)}](#skein-${words.replaceAll(' ', '-')})`;
  const byGroup = Map.groupBy(entries, ({ words }) => ['skein', ...words.split(' ').slice(0, -1)].join(' '));
  const rows = [...byGroup].map(([group, members]) => `| \`${group}\` | ${members.map(link).join(', ')} |`);
  return ['| after | commands |', '|---|---|', ...rows].join('\n');
}

const section = ({ words, help }: Entry): string =>
  `${`## skein ${words}`.trimEnd()}\n\n\`\`\`text\n${help.trimEnd()}\n\`\`\``;

export async function commandSections(): Promise<string> {
  const program = askForHelp('');
  const added = commandsIn(program).filter((word) => ![...groups, ...shortcuts].some(({ name }) => name === word));
  const entries = [...(await Promise.all([...groups, lab].map(entriesOf))).flat(), ...added.map(askForHelp)];
  entries.sort((left, right) => (left.words < right.words ? -1 : 1));
  const topLevelFirst = entries.toSorted((left, right) => left.words.split(' ').length - right.words.split(' ').length);
  return [contents(topLevelFirst), ...[program, ...entries].map(section)].join('\n\n');
}
