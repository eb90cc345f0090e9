/** Writes the reference of the commands that Docker does not have, or that do more than Docker's. */
import { findCommand, groups, shortcuts } from '../packages/skein/src/cli/tree.ts';

/** Command → the page that explains it. */
const guides: Readonly<Record<string, string>> = {
  dashboard: 'dashboard.md',
  doctor: 'troubleshooting.md',
  flows: 'monitoring.md',
  trace: 'troubleshooting.md',
  'network update': 'networks.md',
  'policy check': 'policy.md',
  'policy status': 'policy.md',
  'policy suggest': 'policy.md',
  'service exec': 'api.md#commands-in-tasks',
  'stack config': 'stack-files.md',
  'stack deploy': 'compose.md',
  'stack rollback': 'compose.md',
  'swarm backup': 'managers.md',
  'swarm readdress': 'managers.md',
};

async function section([words, guide]: [string, string]): Promise<string> {
  const shortcut = shortcuts.find(({ name }) => name === words);
  const [groupName, name = ''] = shortcut ? [shortcut.group, shortcut.command] : words.split(' ');
  const command = findCommand((await groups.find((group) => group.name === groupName)?.load()) ?? [], name);
  if (!command) throw new Error(`there is no command "skein ${words}": correct scripts/command-page.ts`);
  const rows = command.flags.map(({ name, short, kind, summary }) => {
    const flag = `${short ? `-${short}, ` : ''}--${name}${kind === 'bool' ? '' : ` ${kind}`}`;
    return `| \`${flag}\` | ${summary.replaceAll('|', '\\|').replaceAll('<', '&lt;').replaceAll(/\s+/g, ' ')} |`;
  });
  return [
    `## skein ${words}`,
    `    skein ${words} ${command.usage}`.trimEnd(),
    `${command.summary} ([guide](${guide})).`,
    ...(rows.length > 0 ? [['| option | effect |', '|---|---|', ...rows].join('\n')] : []),
  ].join('\n\n');
}

export async function commandTables(): Promise<string> {
  return (await Promise.all(Object.entries(guides).map(section))).join('\n\n');
}
