/** `skein service forward` and `skein capture`, as docs/guides/reach.md has them. reach.long.ts has failures and limits. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { eventually, skeinBinary } from '../../support/cluster.ts';
import { commandsOf } from '../../support/guide.ts';
import {
  loadBareImage,
  readCapture,
  startCapture,
  startCommand,
  startForward,
  startSshd,
} from '../../support/reach.ts';
import { part } from '../parts.ts';

/** Its image has no shell. It returns its input. */
const echo = 'reach /nc -ll -p 5432 -e /cat';

export const reach = part('forwards and captures', async ({ cluster, context }) => {
  const docker = (line: string) => cluster.mustAsync('node1', `docker ${line}`);
  const words = (line: string, skipped: number) =>
    line
      .replace(/\bdb\b/g, 'reach-db')
      .split(' ')
      .slice(skipped);
  await loadBareImage(cluster, 'reach', { '/nc': '/bin/busybox', '/cat': '/bin/busybox' });
  await docker('network create -d overlay --attachable reach');
  const options = '--no-resolve-image --network reach --stop-signal SIGKILL --replicas 2 --replicas-max-per-node 1';
  await docker(`service create -d ${options} --name reach-db ${echo}`);
  const isUp = async () => (await docker('service ls --filter name=reach-db --format {{.Replicas}}')).startsWith('2/2');
  await eventually('both tasks run', isUp, 90_000);
  const filters = '--filter event=forward --filter event=capture --since 1m --format'.split(' ');
  const format = '{{.Action}} {{.Actor.Attributes.name}}';
  await using events = startCommand(cluster, 'node1', ['docker', 'events', ...filters, format]);
  await using sshd = await startSshd(cluster, 2201);
  const [plain = '', slot = ''] = commandsOf('docs/guides/reach.md#forward-a-port', 2);

  await context.test('bytes pass whole, and the answer follows the end of the input', async () => {
    const input = randomBytes(3_000_000);
    await using throughSsh = await startForward(cluster, 'node2', words(plain, 3), sshd.variables);
    await using direct = await startForward(cluster, 'node1', words(slot, 3));
    // Ctrl-C reaches the whole process group. An ssh that ended first would look like a lost connection.
    const children = await cluster.mustAsync('node2', `ps -o pid= --ppid ${throughSsh.child.pid}`);
    for (const pid of children.trim().split('\n')) process.kill(Number(pid), 'SIGINT');
    for (const forward of [throughSsh, direct]) {
      assert.ok((await buffer((await forward.connect()).end(input))).equals(input));
      await assert.rejects(forward.connect('127.0.0.2'), { code: 'ECONNREFUSED' });
      await forward.says(/^Connected to/);
      assert.equal(await forward.stop(), 0, forward.errors());
    }
    assert.match(throughSsh.errors(), /^Connected to reach-db\.1 on node\d\n$/);
    assert.match(direct.errors(), /^Connected to reach-db\.2 on node\d\n$/);
    assert.deepEqual([throughSsh.port, direct.port], [5432, 15432]);
  });

  await context.test('tcpdump reads the packets that reach tasks through the overlay', async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-capture-'));
    const [piped = '', saved = ''] = commandsOf('docs/guides/reach.md#capture-packets', 2);
    const path = { PATH: `${dirname(skeinBinary)}:${process.env.PATH}` };
    await using tcpdump = startCommand(cluster, 'node1', ['sh', '-c', words(piped, 0).join(' ')], path);
    await tcpdump.says(/Capturing.*Capturing/s);
    const file = join(directory.path, 'file');
    await using saving = await startCapture(
      cluster,
      'node2',
      words(saved.replace('db.pcapng', file), 2),
      sshd.variables,
    );
    const client = 'for a in $(nslookup tasks.reach-db | sed -n "s/^Address: //p"); do echo marker | nc $a 5432; done';
    await cluster.mustAsync('node1', ['docker', 'run', '--rm', '--network', 'reach', 'ubuntu', 'sh', '-c', client]);
    assert.equal(await tcpdump.ended(), 0, tcpdump.errors());
    assert.equal(String(tcpdump.output()).match(/ IP .*\.5432\b/g)?.length, 10);
    assert.equal(await saving.stop(), 0, saving.errors());
    assert.match(saving.errors(), /^\d+ packets captured, 0 dropped$/m);
    assert.equal(readCapture(['tcpdump', '-nA'], readFileSync(file)).match(/marker/g)?.length, 2);
  });

  await context.test('each use has left an event', async () => {
    await events.says(/^(forward reach-db\n){2}(capture reach-db\n){2}$/);
  });

  await docker('service rm reach-db');
  await cluster.untilGone('reach-db');
  await eventually('the network is free', () => docker('network rm reach'));
});
