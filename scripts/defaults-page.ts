/** The table of docs/reference/defaults.md. */
import { defaults, wordOf } from '../packages/skein/src/base/defaults.ts';

export function defaultsTable(): string {
  const rows = defaults.map((row) => {
    const { name, release, scope, change, risk = '', isMigrated } = row;
    const cells = [
      `${release}${isMigrated ? ', `migrated`' : ''}`,
      `\`${name}\`: ${wordOf(row, true)}`,
      scope,
      change,
      risk,
    ];
    return `| ${cells.join(' | ')} |`;
  });
  return ['| release | default | of the | what it changes | caution |', '|---|---|---|---|---|', ...rows].join('\n');
}
