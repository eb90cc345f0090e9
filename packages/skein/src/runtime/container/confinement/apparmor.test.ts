/** The kernel's files are imitated here. e2e/vm/apparmor.ts tests a real kernel. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { AppArmor } from './apparmor.ts';

const list = 'sys/kernel/security/apparmor/profiles';

function host(context: TestContext, enabled: 'Y' | 'N') {
  const root = mkdtempSync(join(tmpdir(), 'skein-apparmor-'));
  context.after(() => rmSync(root, { recursive: true }));
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode: 0o755 });
  };
  write('sys/module/apparmor/parameters/enabled', `${enabled}\n`);
  write(list, 'my profile (enforce)\n');
  const installParser = (script = `echo 'skein-default (enforce)' >>${join(root, list)}`): void =>
    write('usr/sbin/apparmor_parser', `#!/bin/sh\n${script}\n`);
  const loads = (): number => readFileSync(join(root, list), 'utf8').split('skein-default').length - 1;
  return { appArmor: new AppArmor(root), write, installParser, loads };
}

test('the default profile is loaded once, and again after somebody removed it', async (context) => {
  const { appArmor, write, installParser, loads } = host(context, 'Y');
  installParser();
  const wanted = [undefined, 'docker-default', 'my profile', 'unconfined'];
  const profiles = await Promise.all(wanted.map((name) => appArmor.profileFor(name)));
  assert.deepEqual(profiles, ['skein-default', 'skein-default', 'my profile', 'unconfined']);
  const before = loads();
  await appArmor.profileFor();
  assert.equal(loads(), before);
  write(list, '');
  await appArmor.profileFor();
  assert.equal(loads(), 1);
  await assert.rejects(appArmor.profileFor('my profile'), /"my profile" is not loaded/);
});

test('containers start without a parser, but not with one that fails', async (context) => {
  const { appArmor, installParser } = host(context, 'Y');
  assert.deepEqual([await appArmor.support(), await appArmor.profileFor()], ['no parser', undefined]);
  installParser('echo broken >&2; exit 1');
  await assert.rejects(appArmor.profileFor(), /broken.*apparmor=unconfined/s);
  installParser();
  assert.deepEqual([await appArmor.support(), await appArmor.profileFor()], ['usable', 'skein-default']);
});

test('a host without AppArmor rejects only profiles of the user', async (context) => {
  const { appArmor } = host(context, 'N');
  assert.equal(await appArmor.support(), 'absent');
  for (const name of [undefined, 'docker-default', 'unconfined'])
    assert.equal(await appArmor.profileFor(name), undefined);
  await assert.rejects(appArmor.profileFor('my profile'), /needs a host with AppArmor/);
});
