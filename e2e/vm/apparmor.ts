/** The default AppArmor profile on a real kernel. Commands are slow under emulation, so each one checks several things. */
import assert from 'node:assert/strict';
import type { Machine } from './machine.ts';

/** Without AppArmor, these options allow everything that the probe tries. */
const open = '--network none --cap-add SYS_ADMIN --security-opt systempaths=unconfined';
const label = '/bin/busybox cat /proc/self/attr/current';
const probe = `b=/bin/busybox; ${label}
try() { name=$1; shift; "$@" 2>/dev/null && echo $name allowed || echo $name denied; }
try mount $b mount -t tmpfs none /dev/shm
try sysctl $b sysctl -qw net.ipv4.ip_default_ttl=63
try shm $b sysctl -qw kernel.shmmni=100
try own $b sh -c "echo 1 >/proc/self/oom_score_adj"
try signal $b kill -CONT 1`;

const lines = async (machine: Machine, script: string): Promise<string[]> =>
  (await machine.run(`set -e\n${script}`)).trim().split('\n');

/** @param machine runs a kernel with AppArmor and skeind, and has the image `busybox` with only /bin/busybox. */
export async function checkAppArmor(machine: Machine): Promise<void> {
  const enforced = 'skein-default (enforce)';
  const confined = await lines(
    machine,
    `docker run -d --name armored ${open} busybox /bin/busybox sleep 9999 >/dev/null
    pid=$(docker inspect -f '{{if eq .AppArmorProfile "skein-default"}}{{.State.Pid}}{{end}}' armored)
    cat /proc/$pid/attr/current
    docker exec armored /bin/busybox sh -c '${probe}'
    docker info -f '{{index .SecurityOptions 0}}'`,
  );
  const allowed = ['shm allowed', 'own allowed', 'signal allowed'];
  assert.deepEqual(confined, [enforced, enforced, 'mount denied', 'sysctl denied', ...allowed, 'name=apparmor']);

  const free = `docker run --rm ${open} --security-opt apparmor=unconfined busybox /bin/busybox sh -c '${probe}'`;
  assert.deepEqual(await lines(machine, free), ['unconfined', 'mount allowed', 'sysctl allowed', ...allowed]);

  // Ubuntu 26.04 has this setting.
  const restriction = '/proc/sys/kernel/apparmor_restrict_unprivileged_unconfined';
  const stacked = await lines(
    machine,
    `echo 1 >${restriction}
    trap 'echo 0 >${restriction}' EXIT
    docker exec armored /bin/busybox sh -c '${probe}
    $b sleep 60 >/dev/null 2>&1 &
    try inspect $b cat /proc/$!/environ | $b tail -c 16
    try child kill $!'`,
  );
  assert.match(stacked[0] ?? '', /^skein-default\/\/&unconfined /);
  assert.deepEqual(stacked.slice(1), ['mount denied', 'sysctl denied', ...allowed, 'inspect allowed', 'child allowed']);

  // The removal frees the running container. The build loads the profile again.
  const afterRemoval = await machine.run(`printf skein-default >/sys/kernel/security/apparmor/.remove
    skein doctor --only host
    docker rm -f armored
    printf 'FROM busybox\\nRUN ["/bin/busybox", "cat", "/proc/self/attr/current"]' |
      DOCKER_BUILDKIT=0 docker build --network none -`);
  assert.match(afterRemoval, /adds\s+newer\s+protections\s+to\s+armored/);
  assert.ok(afterRemoval.split('\n').includes(enforced), afterRemoval);
}
