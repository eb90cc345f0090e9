import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { profileText } from './apparmor-profile.ts';

test('the real parser accepts the default profile', () => {
  for (const hasAbi of [true, false]) {
    const options = { input: profileText(hasAbi), encoding: 'utf8' } as const;
    const { status, stderr } = spawnSync('/sbin/apparmor_parser', ['--skip-kernel-load', '--skip-cache'], options);
    assert.equal(status, 0, stderr);
  }
});
