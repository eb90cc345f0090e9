/** scripts/setup.sh, when it is interrupted, or another apt runs. */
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

/** On a copy of this machine without debootstrap, apt-get meets real locks. It has no sources, and installs nothing. */
const besideApt = `
mount -t tmpfs tmpfs /mnt; mkdir /mnt/bin
for folder in usr etc var/lib/apt var/lib/dpkg var/cache; do
  mkdir -p /mnt/upper/$folder /mnt/work/$folder
  mount -t overlay -o lowerdir=/$folder,upperdir=/mnt/upper/$folder,workdir=/mnt/work/$folder overlay /$folder
done
rm -rf /usr/sbin/policy-rc.d /usr/bin/debootstrap /usr/sbin/debootstrap /etc/apt/sources.list /etc/apt/sources.list.d/*
echo '[ "$1" = install ] && ls /usr/sbin/policy-rc.d >&2 || exec /usr/bin/apt-get "$@"' >/mnt/bin/apt-get
chmod +x /mnt/bin/apt-get
hold() {
  python3 -c 'import fcntl, sys, time; f = open(sys.argv[1], "a"); fcntl.lockf(f, fcntl.LOCK_EX); print(flush=True); time.sleep(1e3)' $1 >/mnt/held &
  echo $! >>/mnt/holders; read -r _ </mnt/held
}
mkfifo /mnt/held; hold /var/lib/apt/lists/lock; hold /var/lib/dpkg/lock-frontend
# Each pause ends one holder.
echo '[ ! -e /usr/sbin/policy-rc.d ] || echo "services are off"
pid=$(head -n 1 /mnt/holders); sed -i 1d /mnt/holders; kill $pid; tail -s 0.1 --pid $pid -f /dev/null' >/mnt/bin/sleep
chmod +x /mnt/bin/sleep
PATH=/mnt/bin:/usr/sbin:/usr/bin sh scripts/setup.sh --fresh 2>&1
. scripts/apt-lock.sh
sleep() { :; }
when_apt_is_free sh -c 'echo "E: Could not get lock L" >&2; exit 100' 2>&1 || echo "status $?"
when_apt_is_free sh -c 'echo "E: Unable to locate package" >&2; exit 100' 2>&1 || echo "status $?"`;

test("the setup waits for another apt's locks, and gives up in the end", () => {
  const words = ['--mount', '--pid', '--fork', '--mount-proc', '--propagation', 'private', 'sh', '-ec', besideApt];
  const output = execFileSync('unshare', words, { cwd: resolve(import.meta.dirname, '../..'), encoding: 'utf8' });
  const waiting = 'skein setup: waiting up to 30 minutes for another apt: Could not get lock';
  assert.deepEqual(output.replaceAll(/\. It is held by .*/g, '').split('\n'), [
    `${waiting} /var/lib/apt/lists/lock`,
    'skein setup: installing Debian packages: debootstrap',
    `${waiting} /var/lib/dpkg/lock-frontend`,
    '/usr/sbin/policy-rc.d',
    `${waiting} L`,
    'skein setup: the other apt still runs after 30 minutes: Could not get lock L. Let it end, and run this command again',
    'status 1',
    'E: Unable to locate package',
    'status 100',
    '',
  ]);
});
