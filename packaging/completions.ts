/** Shell completions, generated from the command line's own list of commands and flags. */

import { flagTable } from '../packages/skein/src/cli/command/flags.ts';
import { groups, shortcuts } from '../packages/skein/src/cli/tree.ts';
import { daemonFlags } from '../packages/skein/src/daemon/configuration/index.ts';

/** Words so far (`service create`) → words that can follow. */
export type CommandTable = ReadonlyMap<string, readonly string[]>;

export async function commandTable(): Promise<CommandTable> {
  const table = new Map<string, string[]>();
  const flagsOf = (flags: readonly { name: string }[]): string[] => [...flags.map(({ name }) => `--${name}`), '--help'];
  for (const group of groups) {
    const commands = await group.load();
    table.set(group.name, commands.map(({ name }) => name).sort());
    for (const { name, flags } of commands) table.set(`${group.name} ${name}`, flagsOf(flags));
  }
  for (const { name, group, command } of shortcuts) table.set(name, table.get(`${group} ${command}`) ?? []);
  table.set(
    'daemon',
    flagsOf(flagTable(daemonFlags())).concat('--config-file', '--validate', '--import', '--remove-everything'),
  );
  table.set('migrate', ['--dry-run', '--undo', '--finish', '--abandon', '--drop-setting', '--directory', '--yes']);
  table.set('lab', ['up', 'down', 'ls', 'shell', 'exec']);
  const first = [...table.keys()].filter((words) => !words.includes(' '));
  return new Map([['', first.sort()], ...table]);
}

/** Prints the words that can follow, for the longest known beginning of the command line. Both shells understand it. */
function lookup(table: CommandTable): string {
  const cases = [...table].map(([words, next]) => `    "${words}") echo "${next.join(' ')}"; return ;;`);
  return `_skein_words() {
  local words="$1"
  while :; do
    case "$words" in
${cases.join('\n')}
    esac
    case "$words" in *" "*) words="\${words% *}" ;; *) return ;; esac
  done
}`;
}

export function completions(table: CommandTable): { bash: string; zsh: string } {
  const words = lookup(table);
  const bash = `# bash completion for skein
${words}

_skein() {
  local word words="" last="\${COMP_WORDS[COMP_CWORD]}"
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$word" in -*) ;; *) words="\${words:+$words }$word" ;; esac
  done
  COMPREPLY=($(compgen -W "$(_skein_words "$words")" -- "$last"))
}
complete -o default -F _skein skein
`;
  const zsh = `#compdef skein
${words}

_skein() {
  local word="" typed=""
  for word in "\${(@)words[2,CURRENT-1]}"; do
    case "$word" in -*) ;; *) typed="\${typed:+$typed }$word" ;; esac
  done
  compadd -- \${=$(_skein_words "$typed")} || _files
}
_skein "$@"
`;
  return { bash, zsh };
}
