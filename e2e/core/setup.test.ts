/** scripts/setup.sh, when it is interrupted while it installs packages. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { resolve } from 'node:path';
import { test } from 'node:test';

/** On a copy of /usr without clang, apt-get kills the script that runs it. */
const script = `
mount -t tmpfs tmpfs /mnt; mkdir /mnt/upper /mnt/work
mount -t overlay -o lowerdir=/usr,upperdir=/mnt/upper,workdir=/mnt/work overlay /usr
policy=/usr/sbin/policy-rc.d; rm -f $policy /usr/bin/clang
for signal in KILL TERM; do
  printf '#!/bin/sh\\n[ "$1" != install ] || kill -%s 0\\n' $signal >/usr/bin/apt-get
  # Until everything that the script has started is over.
  setsid sh scripts/setup.sh 2>&1 | cat >/dev/null
  [ -e $policy ] && echo "$signal: services are off" || echo "$signal: services are on"
done`;

test('an interrupted installation does not keep packages from starting services; after SIGKILL, the next run repairs it', () => {
  const words = ['--mount', '--propagation', 'private', 'sh', '-ec', script];
  const output = execFileSync('unshare', words, { cwd: resolve(import.meta.dirname, '../..'), encoding: 'utf8' });
  assert.equal(output, 'KILL: services are off\nTERM: services are on\n');
});
