/** `install.sh`, with a stand-in for the archive. vm/cluster-install.long.ts runs it with the real one on a fresh system. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { writeIndexes } from '../../packaging/indexes.ts';

const folder = mkdtempSync(join(tmpdir(), "skein install's "));
after(() => rmSync(folder, { recursive: true }));
const archive = `skein-1-linux-${process.arch}.tar.gz`;

/** @param command what the stand-in does. @returns the directory. */
function publish(command: string, url = ''): string {
  const directory = mkdtempSync(join(folder, 'release-'));
  mkdirSync(join(directory, 'skein/bin'), { recursive: true });
  writeFileSync(join(directory, 'skein/bin/skein'), `#!/bin/sh\n${command}\n`, { mode: 0o755 });
  execFileSync('tar', ['--remove-files', '-czf', archive, 'skein'], { cwd: directory });
  writeIndexes(directory, [archive], url);
  return directory;
}

function machine(named = (prefix: string): string => prefix) {
  const prefix = mkdtempSync(join(folder, 'prefix-'));
  const sh = (words: string[], input = ''): string => {
    const env = { PATH: '/usr/bin:/bin', HOME: folder, SKEIN_PREFIX: named(prefix) };
    const { status, stdout, stderr } = spawnSync('sh', words, { cwd: folder, env, input, encoding: 'utf8' });
    return `${status} ${stdout}${stderr}`;
  };
  return {
    prefix,
    sh,
    install: (directory: string, ...words: string[]): string => sh([join(directory, 'install.sh'), ...words]),
    state: (): string => `${readdirSync(join(prefix, 'lib'))} ${execFileSync(join(prefix, 'bin/skein'))}`.trim(),
  };
}

test('it installs the command, notes where it came from, and replaces it', () => {
  const { prefix, install, state } = machine();
  assert.match(
    install(publish('echo one')),
    /^0 Installed one as .*\n.*package from .*release-.*\n.*\n {2}export PATH=/,
  );
  const later = publish('echo two');
  assert.match(install(later), /^0 Installed two/);
  assert.equal(state(), 'skein-command two');
  assert.equal(readFileSync(join(prefix, 'lib/skein-command/origin'), 'utf8'), `${later}\n`);
});

test('a damaged, missing or unfit archive leaves the installed command as it is', () => {
  const { install, state } = machine();
  install(publish('echo one'));
  const [damaged, missing] = [publish('echo two'), publish('echo two')];
  appendFileSync(join(damaged, archive), 'x');
  rmSync(join(missing, archive));
  assert.match(install(damaged), /^1 .*wrong checksum\. Nothing was installed/);
  assert.match(install(missing, missing), /^1 .*cannot get/s);
  assert.match(install(publish('exit 127')), /^1 .*does not run here/);
  assert.match(install(damaged, 'http://127.0.0.2/skein'), /^1 .*use https:/);
  assert.equal(state(), 'skein-command one');
});

test("another installation's command stays", () => {
  const { prefix, install } = machine();
  mkdirSync(join(prefix, 'bin'));
  writeFileSync(join(prefix, 'bin/skein'), 'mine');
  assert.match(install(publish('echo one')), /^1 .*is from another installation/);
  assert.equal(readFileSync(join(prefix, 'bin/skein'), 'utf8'), 'mine');
});

test('a script that is cut off after any line installs nothing', () => {
  const { prefix, sh } = machine();
  const directory = publish('echo one');
  const lines = readFileSync(join(directory, 'install.sh'), 'utf8').trimEnd().split('\n');
  for (let end = 0; end < lines.length; end++) sh(['-s', directory], lines.slice(0, end).join('\n'));
  assert.deepEqual(readdirSync(prefix), []);
  assert.match(sh(['-s', directory], lines.join('\n')), /^0 Installed one/);
});

test('a tilde that the shell has not expanded means the home directory', () => {
  const { install, state } = machine((prefix) => prefix.replace(folder, '~'));
  install(publish('echo one'));
  assert.equal(state(), 'skein-command one');
});

test('another spelling of the prefix names the same installation', () => {
  const endings = ['/', '', '/bin/..'];
  const { install, state } = machine((prefix) => prefix + endings.shift());
  for (const word of ['one', 'two', 'three']) assert.match(install(publish(`echo ${word}`)), /^0 Installed/);
  assert.equal(state(), 'skein-command three');
});

test('a whole copy of a published directory needs no download', () => {
  const { install } = machine();
  const directory = publish('echo one', 'http://127.0.0.1:1');
  writeFileSync(join(directory, 'skein_1_amd64.deb'), '');
  assert.match(install(directory), /^0 Installed one/);
  rmSync(join(directory, 'SHA256SUMS'));
  assert.match(install(directory), /^1 Downloading http:\/\/127\.0\.0\.1:1\//);
});
