/**
 * Fails if a program or script that works with a release would miss something in this checkout.
 * `--record COMMIT` adds a release to surface/releases, named after its version.
 */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { conflicts } from './surface/conflicts.ts';
import { libraryChanges } from './surface/libraries.ts';
import { namesOf } from './surface/names.ts';
import { readReleases, recordRelease } from './surface/releases.ts';

const root = resolve(import.meta.dirname, '..');

async function check(folder: string): Promise<void> {
  const releases = readReleases(folder);
  const names = new Set(await namesOf(root));
  const changes = [
    ...releases.flatMap(({ commit, names: released }) =>
      released.filter((name) => !names.has(name)).map((name) => `${commit}: ${name} is gone`),
    ),
    ...libraryChanges(root, releases),
  ].filter((change) => !conflicts.has(change));
  if (changes.length === 0) {
    console.log(`Compatible with the releases ${releases.map(({ commit }) => commit).join(', ')}`);
    return;
  }
  console.error(
    `${changes.join('\n')}\nUsers of these releases depend on this. Restore it, as a deprecated alias if need be.`,
  );
  process.exitCode = 1;
}

const { record, releases } = parseArgs({
  options: {
    record: { type: 'string' },
    releases: { type: 'string', default: resolve(root, 'scripts/surface/releases') },
  },
}).values;
if (record === undefined) await check(releases);
else console.log(await recordRelease(root, record, releases));
