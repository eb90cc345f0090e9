/** Logs of containers in systemd's journal, by the drivers journald and syslog, with the journal's own daemon. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { skeinBinary } from '../support/cluster.ts';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';

const journald = '/lib/systemd/systemd-journald';

/** Runs in namespaces of its own, with an empty /run. $1 is the command skein, $2 a directory. */
const script = `
set -eu
mount -t proc proc /proc; mount -t tmpfs tmpfs /run; ip link set lo up; mkdir -p /run/systemd/journal /run/log
${journald} >/run/journald.log 2>&1 & journal=$!
skein() { "$command" "$@"; }
command=$1; options="--config-file /dev/null --data-root $2/data --cgroup-parent /skein-journal"
"$command" daemon $options >/run/skeind.log 2>&1 & daemon=$!
until skein ps >/dev/null 2>&1 && [ -e /run/systemd/journal/socket ]; do kill -0 $daemon || { cat /run/skeind.log; exit 1; }; sleep 0.1; done
skein import "$2/ubuntu.tar" ubuntu >/dev/null
skein run --name native --log-driver journald --log-opt labels=team --label team=red ubuntu sh -c 'echo one; echo two >&2' >/dev/null 2>&1
skein run --rm --name old --log-driver syslog --log-opt syslog-address=unix:///run/systemd/journal/dev-log --log-opt tag={{.Name}} ubuntu echo three >/dev/null
skein logs native 2>/dev/null | sed 's/^/local: /'
until [ $(journalctl -q -o cat CONTAINER_NAME=native + SYSLOG_IDENTIFIER=old 2>/dev/null | wc -l) = 3 ]; do sleep 0.2; done
journalctl --output=json --output-fields=MESSAGE,PRIORITY,TEAM,IMAGE_NAME CONTAINER_NAME=native
journalctl --output=json --output-fields=MESSAGE SYSLOG_IDENTIFIER=old
kill $daemon; wait $daemon || true
skein daemon $options --remove-everything >&2
find /sys/fs/cgroup -depth -type d -path '*/skein-journal*' -exec rmdir {} +
kill $journal
echo removed
`;

test('output arrives in the journal, and docker logs shows it as well', {
  skip: !existsSync(journald) && 'no systemd-journald',
}, async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-journal-'));
  try {
    await writeUbuntuRootfs(join(directory, 'ubuntu.tar'));
    const namespaces = ['--mount', '--pid', '--net', '--uts', '--fork', '--kill-child', '--propagation', 'private'];
    const words = [...namespaces, 'bash', '-c', script, 'bash', skeinBinary, directory];
    const { stdout, stderr } = spawnSync('unshare', words, { encoding: 'utf8', timeout: 120_000 });
    const entries = stdout.split('\n').filter((line) => line.startsWith('{'));
    const shown = entries.map((line) => {
      const { MESSAGE, PRIORITY, TEAM, IMAGE_NAME } = JSON.parse(line) as Record<string, string>;
      return [MESSAGE, PRIORITY, TEAM, IMAGE_NAME].join();
    });
    assert.deepEqual(shown.sort(), ['one,6,red,ubuntu', 'three,,,', 'two,3,red,ubuntu'], stdout + stderr);
    assert.match(stdout, /^local: one$/m);
    assert.match(stdout, /^removed$/m, stderr);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
});
