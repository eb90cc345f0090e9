/** The table of docs/operations/upgrades.md with the settings that each release refuses: those that its surface lacks. */
import { resolve } from 'node:path';
import { commits } from '../e2e/support/releases.ts';
import { settingsOf } from './surface/names.ts';
import { readReleases } from './surface/releases.ts';

const root = resolve(import.meta.dirname, '..');

export async function refusedSettings(): Promise<string> {
  const [settings, records] = [await settingsOf(root), readReleases(resolve(root, 'scripts/surface/releases'))];
  // There is no downgrade to the preview.
  const releases = Object.entries(commits).filter(([release]) => release !== 'preview');
  const rows = releases.toReversed().map(([release, commit]) => {
    const known = records.find((record) => record.commit === commit)?.names;
    if (!known) throw new Error(`release ${release} has no surface: run scripts/surface.ts --record ${commit}`);
    const cell = (form: RegExp): string => {
      const words = settings.flatMap((name) => (known.includes(name) ? [] : (form.exec(name) ?? [])));
      return words.map((word) => `\`${word}\``).join(', ') || 'none';
    };
    return `| ${release} | ${cell(/(?<=^daemon\.json )\S+/)} | ${cell(/(?<=^skein daemon )\S+/)} |`;
  });
  return ['| release | keys of `daemon.json` | flags of the daemon |', '|---|---|---|', ...rows].join('\n');
}
