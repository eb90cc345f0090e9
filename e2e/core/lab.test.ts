/**
 * `skein lab` as a user types it: up, ls, exec, kill, start, down. `down` leaves nothing behind, even if `up` was
 * killed.
 */
import assert from 'node:assert/strict';
import { type SpawnSyncReturns, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { labCgroups, labProcesses } from '../../packages/skein/src/lab/processes.ts';
import { skeinBinary } from '../support/cluster.ts';
import { commandsOf } from '../support/guide.ts';
import { root } from '../support/markdown.ts';

const name = 'labtest';
const cgroup = `/skein-lab/${name}`;
const commandTimeoutMs = 60_000;

function lab(...words: string[]): SpawnSyncReturns<string> {
  return spawnSync(skeinBinary, ['lab', '--name', name, ...words], { encoding: 'utf8', timeout: commandTimeoutMs });
}

function mustLab(...words: string[]): string {
  const { status, stdout, stderr } = lab(...words);
  assert.equal(status, 0, `skein lab ${words.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

/** Everything that a lab can leave on the machine. Only its processes hold its namespaces. */
function leftOvers(): string[] {
  const mounts = readFileSync('/proc/self/mounts', 'utf8').split('\n');
  return [
    ...[...labProcesses(name, cgroup)].map((pid) => `process ${pid} ${commandOf(pid)}`),
    ...labCgroups(cgroup),
    ...[`/run/skein-lab/${name}`, `/var/lib/skein-lab/${name}`].filter(existsSync),
    ...mounts.filter((line) => line.includes(`/skein-lab/${name}`)),
  ];
}

function commandOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ');
  } catch {
    return ''; // The process has ended meanwhile.
  }
}

describe('skein lab', { timeout: 300_000 }, () => {
  before(() => mustLab('down'));
  after(() => mustLab('down'));

  test('up, ls, exec, kill, start and down work', () => {
    const up = mustLab('up', '--nodes', '2', '--managers', '1');
    assert.match(up, /node1 +172\.31\.1\.5 +pid \d+ +unix:\/\/\S+/);
    assert.match(up, /node2 +172\.31\.1\.6 +pid \d+ +unix:\/\/\S+/);
    const dockerHost = /unix:\/\/\S+node1\S+/.exec(up)?.[0] ?? '';
    const info = spawnSync('docker', ['-H', dockerHost, 'info', '--format', '{{.Name}}'], { encoding: 'utf8' });
    assert.equal(info.stdout, 'node1\n', info.stderr);
    const roles = mustLab(
      'exec',
      'node1',
      '--',
      'docker',
      'node',
      'ls',
      '--format',
      '{{.Hostname}}:{{.ManagerStatus}}',
    );
    assert.equal(roles, 'node1:Leader\nnode2:\n');

    assert.match(mustLab('exec', 'node2', '--', 'ip', '-4', '-o', 'addr', 'show', 'eth0'), /172\.31\.1\.6\/24/);
    assert.match(mustLab('exec', 'node1', '--', 'busybox', 'ping', '-c', '1', '-W', '2', 'node2'), / 0% packet loss/);
    assert.equal(lab('exec', 'node1', '--', 'sh', '-c', 'exit 7').status, 7);
    const unknown = lab('exec', 'node9', '--', 'true');
    assert.notEqual(unknown.status, 0);
    assert.match(unknown.stderr, /no such lab host: node9 \(known hosts: node1, node2/);
    const second = lab('up');
    assert.notEqual(second.status, 0);
    assert.match(second.stderr, /is already running/);

    mustLab('kill', 'node2');
    assert.match(mustLab('ls'), /node2 .*not running/);
    mustLab('start', 'node2');
    assert.match(mustLab('ls'), /node2 .*pid \d+/);

    mustLab('down');
    assert.deepEqual(leftOvers(), []);
    assert.match(lab('exec', 'node1', '--', 'true').stderr, /is not running/);
    mustLab('down');
  });

  test("the guide's lab has a shell on node1", () => {
    const script = commandsOf('docs/guides/lab.md#start-a-lab', 4)
      .join('\n')
      .replaceAll('skein lab', `skein lab --name ${name}`);
    const input = 'echo "$(docker info --format {{.Name}}) and $(skein info --format {{.Name}})"\n';
    const options = { cwd: root, input, encoding: 'utf8', timeout: 2 * commandTimeoutMs } as const;
    const { status, stdout, stderr } = spawnSync('sh', ['-ec', script], options);
    assert.equal(status, 0, stdout + stderr);
    assert.match(stdout, /node3 .* unix:.*node1 and node1/s);
    assert.deepEqual(leftOvers(), []);
  });

  // These moments reach from the first directory, through hosts, links and containerd, to the daemons' sockets.
  for (const milliseconds of isLong ? [150, 300, 450, 600, 900, 1300, 2000] : [600, 1300]) {
    test(`down removes everything of an up that was killed after ${milliseconds} ms`, async () => {
      const up = spawn(skeinBinary, ['lab', '--name', name, 'up', '--nodes', '2'], { stdio: 'ignore' });
      const exited = once(up, 'exit');
      await sleep(milliseconds);
      up.kill('SIGKILL');
      await exited;
      mustLab('ls'); // Works with whatever exists at this moment.
      mustLab('down');
      assert.deepEqual(leftOvers(), []);
    });
  }
});
