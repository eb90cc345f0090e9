/** Runs `check:surface` against a release that had more than this checkout. Needs no lab. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { readReleases } from '../../scripts/surface/releases.ts';
import { commits } from '../support/releases.ts';

const scripts = resolve(import.meta.dirname, '../../scripts');
const names = [
  'skein lost',
  'skein daemon --lost',
  'daemon.json bridge',
  'route GET /lost',
  'support for GET /images/search',
];
/** Text in the record, its replacement, and the expected complaint. */
const edits = [
  ['export { Xfrm }', 'export { Xfrm, Xfrm as Lost }', 'netlink Lost is gone'],
  ['export type { Links }', 'export type { Links, Links as LostType }', 'netlink LostType is gone'],
  ['class NetworkDB implements AsyncDisposable {', '$& lost(): void;', 'gossip NetworkDB.lost is gone'],
  ['interface VethSpec extends CommonSpec {', '$& lost?: number;', 'netlink VethSpec.lost is gone'],
  ['clearTimeout(timer: Timer): void;', '', 'gossip Clock.clearTimeout is now required'],
  ['joinNetwork(networkId: string', 'joinNetwork(', 'gossip NetworkDB.joinNetwork() needs more arguments'],
  [
    'declareDead(name: string',
    '$& | number',
    'gossip Memberlist.declareDead() argument 1 was string | number, and is string',
  ],
  ['cookie(): bigint', 'cookie(): number', 'netlink NetworkNamespace.cookie() was number, and is bigint'],
] as const;

test('the check fails, and names each export, member, signature, flag, key and route that is lost', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-surface-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const record = readFileSync(join(scripts, 'surface/releases/0.1.0.json'), 'utf8');
  const release: { names: string[] } = JSON.parse(
    edits.reduce((text, [from, to]) => text.replaceAll(from, to), record),
  );
  release.names.push(...names);
  writeFileSync(join(folder, 'release.json'), JSON.stringify(release));
  const args = ['--conditions=source', join(scripts, 'surface.ts'), '--releases', folder];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  const expected = [
    ...names.map((name) => `${name} is gone`),
    ...edits.map(([, , complaint]) => `@skein/${complaint}`),
  ];
  assert.deepEqual(stderr.match(/(?<=^6ed207d: ).*/gm)?.sort(), expected.sort(), stderr);
  assert.equal(status, 1);
});

test('each release has a record of its surface, and a row in the table of releases', () => {
  const released = Object.values(commits).sort();
  const recorded = readReleases(join(scripts, 'surface/releases')).map(({ commit }) => commit);
  const table = readFileSync(join(scripts, '../docs/reference/releases.md'), 'utf8');
  assert.deepEqual(recorded.sort(), released);
  assert.deepEqual(table.match(/(?<=\| `)[0-9a-f]{7}(?=` \|)/g)?.sort(), released);
});
