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
import { isDeepStrictEqual } from 'node:util';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { labCgroups, labProcesses } from '../../packages/skein/src/lab/processes.ts';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';
import { commandsOf } from '../support/guide.ts';
import { root } from '../support/markdown.ts';
import { cutPower } from '../support/power-cut.ts';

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

  test('a line delays and drops packets, survives faults of its host, and leaves nothing behind', async () => {
    await using cluster = await Cluster.start(name, 2, { daemons: false, underlay: 'dual' });
    cluster.skipFinalChecks();
    /** @returns the round trip of a packet that fills the MTU in ms, or NaN if it is lost. */
    const ping = (address = '172.31.1.6', seconds = 10): number => {
      const { stdout } = cluster.run('node1', `busybox ping -c 1 -s 1452 -W ${seconds} ${address}`);
      return Number(/time=([\d.]+)/.exec(stdout)?.[1]);
    };
    const state = () => ({
      links: cluster.must('underlay', 'ip -o link').match(/^\d+: [\w-]+|master \S+/gm),
      processes: labProcesses(name, cgroup).size,
    });
    const direct = state();
    const script = commandsOf('docs/guides/lab.md#hosts-that-are-far-away', 4).map((command) =>
      command.replace(/ *#.*/, '').split(' ').slice(2),
    );
    assert.match(
      script.map((words) => mustLab(...words)).join(''),
      /LINE\n.* -\nnode2 .* 150ms, 1% loss\nnode2: no line/,
    );
    await eventually('the line has left nothing', () => isDeepStrictEqual(state(), direct) || undefined);

    mustLab('line', 'node2', '--delay', '100ms');
    for (const address of ['172.31.1.6', 'fd00:31:1::6']) assert.ok(ping(address) >= 100, address);
    mustLab('line', 'node2', '--loss', '100%');
    assert.equal(ping(undefined, 1), Number.NaN);
    cluster.setReachable(['node2'], false);
    await cluster.setLine('node2', { lossPercent: 0 });
    assert.equal(ping(undefined, 1), Number.NaN, 'a change of the line has ended the partition');
    cluster.setReachable(['node2'], true);
    assert.ok(ping() >= 100, 'after a partition');
    await cutPower(cluster, 'node2');
    cluster.must('node1', 'ip neighbour flush all');
    assert.ok(ping() >= 100, 'after a power cut');

    for (const pid of labProcesses(name, cgroup)) if (commandOf(pid).includes(' carry ')) process.kill(pid, 'SIGKILL');
    await eventually('the line is listed as broken', () => /node2 .* broken/.test(mustLab('ls')) || undefined);
    assert.equal(mustLab('line', 'node2', '--delay', '120ms'), 'node2: 120ms, 0% loss\n');
    assert.ok(ping() >= 120, 'after the end of its process');
    assert.match(lab('line', 'node2').stderr, /give either --remove, or a delay or a loss/);
    assert.match(lab('line', 'underlay', '--delay', '1s').stderr, /name a node, or "outside"/);
    mustLab('down');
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
