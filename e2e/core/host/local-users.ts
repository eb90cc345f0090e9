/** The other users of a host can reach nothing of its containers. */
import assert from 'node:assert/strict';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';

/** Debian's `nobody`, in no group. */
const asNobody = ['setpriv', '--reuid', '65534', '--regid', '65534', '--clear-groups'];
/** Prints each path of the file $1 that the user can do something with; a closed directory hides what is in it. */
const reachable = `while IFS= read -r path; do
  [ -r "$path" ] || [ -w "$path" ] || [ -x "$path" ] || [ -L "$path" ] || continue
  echo "$path"
done < "$1"`;

export const localUsers = part(
  'local users reach no secret, log, socket, key, volume or program of a container',
  async ({ cluster, context, alone }) => {
    await alone();
    const { data } = cluster.lab.host('node1').paths;
    const roots = ['/run/skein', data];
    const must = (...words: string[]): string => cluster.must('node1', words).trim();
    const input = (words: string, text: string): string => cluster.must('node1', words, { input: text });
    must('docker', 'swarm', 'init', '--advertise-addr', '172.31.1.5');
    input('docker secret create key -', 'the secret');
    input('docker config create setting -', 'the setting');
    const own = '--user 1000 --secret source=key,uid=1000,mode=0400 --config source=setting,target=/setting';
    must(...`docker service create --quiet --detach --name reader ${own} ubuntu sleep infinity`.split(' '));
    must(...'docker run -d --name writer -v shared:/shared ubuntu sleep infinity'.split(' '));
    const program = 'cp /bin/busybox /shared/program && chmod 4755 /shared/program && cp -a /shared/program /program';
    must('docker', 'exec', 'writer', 'sh', '-c', program);
    const task = await eventually(
      'the service runs',
      () => must('docker', 'ps', '-q', '--filter', 'name=reader') || undefined,
    );

    /** @returns how many paths there are, and those that `nobody` can do something with. */
    const walk = (): { count: number; open: string[] } => {
      must('sh', '-c', `find ${roots.join(' ')} -mindepth 1 > /run/paths; chmod 644 /run/paths`);
      const open = must(...asNobody, 'sh', '-c', reachable, 'sh', '/run/paths');
      return { count: Number(must('sh', '-c', 'wc -l < /run/paths')), open: open.split('\n').filter(Boolean) };
    };
    const modes = (): string[] => roots.map((root) => must('stat', '-c', '%a', root));

    await context.test('nothing below the run directory and the data root', () => {
      const { count, open } = walk();
      assert.ok(count > 500, `${count} paths`);
      assert.deepEqual(open, []);
      assert.deepEqual(modes(), ['700', '710']);
    });

    await context.test('the sockets of the API and of the shims', () => {
      const connect = `const { connect } = require('node:net');
      for (const path of process.argv.slice(1)) connect(path).on('connect', function () { this.destroy(); console.log(path); }).on('error', () => {});`;
      const shims = must('sh', '-c', 'ls -d /run/containerd/s/* || true').split('\n').filter(Boolean);
      assert.ok(shims.length > 0);
      // As root, to see that somebody listens; the machine's other labs have shims of their own there.
      const sockets = ['/run/skein.sock', ...shims];
      assert.ok(must(process.execPath, '-e', connect, ...sockets).includes('/run/skein.sock'));
      assert.equal(must(...asNobody, process.execPath, '-e', connect, ...sockets), '');
    });

    await context.test('a container’s user has its own secret and config', () => {
      assert.equal(must('docker', 'exec', task, 'cat', '/run/secrets/key', '/setting'), 'the secretthe setting');
      assert.match(must('docker', 'exec', task, 'ls', '-ln', '/run/secrets/key'), /^-r-------- .* 1000 /);
    });

    await context.test('where an administrator opens both directories, what is in them is closed', () => {
      must('chmod', '755', ...roots);
      const harmless = [`${data}/engine-id`];
      assert.deepEqual(walk().open.sort(), harmless);
    });

    await context.test('a new daemon closes them again, and keeps what is stricter', async () => {
      const restart = async (): Promise<void> => {
        await cluster.lab.stopDaemon('node1', 'SIGTERM');
        await cluster.lab.startDaemon('node1');
      };
      await restart();
      assert.deepEqual(modes(), ['700', '710']);
      must('chmod', '700', data);
      await restart();
      assert.deepEqual(modes(), ['700', '700']);
      assert.equal(must('docker', 'exec', 'writer', 'ls', '/shared'), 'program');
    });
  },
);
