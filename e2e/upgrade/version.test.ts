/** Builds can be told apart, and dpkg knows their order. Needs no lab. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { buildVersion, versionFile } from '../../packaging/version.ts';

const root = resolve(import.meta.dirname, '../..');
const versionIn = (file: string): string =>
  (JSON.parse(readFileSync(join(root, file), 'utf8')) as { version: string }).version;

test('the program prints the version of its build, and all packages belong to that release', () => {
  const version = versionIn(versionFile);
  const printed = execFileSync(join(root, 'packages/skein/bin/skein'), ['--version'], { encoding: 'utf8' });
  assert.equal(printed, `Skein version ${version}\n`);
  const releases = new Set(globSync('{.,packages/*}/package.json', { cwd: root }).map(versionIn));
  assert.deepEqual([...releases], [/^(.+)\+\w/.exec(version)?.[1]]);
});

test('later source has another version, which dpkg sorts later', (t) => {
  const checkout = mkdtempSync(join(tmpdir(), 'skein-version-'));
  t.after(() => rmSync(checkout, { recursive: true }));
  const writeSource = (directory: string, description: string): string => {
    mkdirSync(join(directory, 'packages/skein'), { recursive: true });
    writeFileSync(join(directory, 'packages/skein/package.json'), JSON.stringify({ version: '0.2.0', description }));
    return directory;
  };
  const day = (number: number): Date => new Date(Date.UTC(2027, 0, number));
  const commit = (time: Date) => {
    const script = 'git init && git add . && git -c user.name=a -c user.email=a@example.org commit --allow-empty -m a';
    const date = time.toISOString();
    const env = { PATH: process.env.PATH, GIT_COMMITTER_DATE: date, GIT_AUTHOR_DATE: date };
    execFileSync('sh', ['-c', script], { cwd: checkout, env, stdio: 'pipe' });
    return buildVersion(checkout, day(30));
  };

  writeSource(checkout, 'first');
  const sameSecond = Array.from({ length: 4 }, () => commit(day(1)));
  const dirty = [2, 3].map((number) => buildVersion(writeSource(checkout, `day ${number}`), day(number)));
  const clean = commit(day(4));
  assert.match(clean.version, /^0\.2\.0\+[0-9a-f]{7}$/);
  assert.deepEqual({ ...buildVersion(checkout, day(31)), buildTime: clean.buildTime }, clean);
  const unpacked = buildVersion(writeSource(join(checkout, 'unpacked'), 'no checkout'), day(5));
  assert.deepEqual([unpacked.version, unpacked.gitCommit], ['0.2.0+20270105000000', '']);

  const builds = [...sameSecond, ...dirty, clean, unpacked];
  assert.equal(new Set(builds.map(({ version }) => version)).size, builds.length);
  let earlier = '0.1.0';
  for (const { debianVersion: later } of builds) {
    const { status, stderr } = spawnSync('dpkg', ['--compare-versions', earlier, 'lt', later], { encoding: 'utf8' });
    assert.deepEqual([status, stderr], [0, ''], `${earlier} < ${later}`);
    earlier = later;
  }
});

test('dpkg sorts builds between two releases between them', (t) => {
  const source = mkdtempSync(join(tmpdir(), 'skein-version-'));
  t.after(() => rmSync(source, { recursive: true }));
  mkdirSync(join(source, 'packages/skein'), { recursive: true });
  const packageOf = (version: string): string => {
    writeFileSync(join(source, 'packages/skein/package.json'), JSON.stringify({ version }));
    return buildVersion(source, new Date(0)).debianVersion;
  };
  const between = packageOf('0.3.0-dev');
  execFileSync('dpkg', ['--compare-versions', between, 'gt', packageOf('0.2.0')]);
  execFileSync('dpkg', ['--compare-versions', between, 'lt', packageOf('0.3.0')]);
});
