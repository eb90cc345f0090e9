import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { isLong } from '../../../packages/skein/src/base/testing.ts';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';
import { count, patienceMs, Story } from './story.ts';

const most = isLong ? 100 : 8;

export const outage = part(
  'a service scales up and down; a node that is away keeps its own, a dead one loses them and their logs',
  async ({ cluster, alone }) => {
    const story = new Story(cluster);
    await story.create(
      'many',
      '--replicas=2',
      '--restart-delay=500ms',
      'ubuntu',
      'sh',
      '-c',
      'echo hello; exec sleep 10000',
    );
    await story.untilRunning('many', 2);
    await story.docker('service', 'scale', '--detach', `many=${most}`);
    await story.untilRunning('many', most);
    assert.equal(count(await story.running('many'), 'node2 '), most / 2);
    await story.docker('service', 'scale', '--detach', 'many=2');
    await eventually('two are left', async () => (await story.tasks('many')).length === 2 || undefined, patienceMs);

    await alone();
    const ids = async () => (await story.tasks('many', '{{.ID}}', '--filter=desired-state=running')).sort();
    const before = await ids();
    const link = (state: 'up' | 'down') => cluster.mustAsync('node2', `ip link set eth0 ${state}`);
    await link('down');
    await sleep(4_000);
    await link('up');
    await eventually(
      'node2 answers again',
      async () => (await story.docker('service', 'logs', 'many')).includes('@node2'),
      patienceMs,
    );
    assert.deepEqual(await ids(), before, 'away for a few seconds');
    await link('down');
    await eventually(
      'its tasks run elsewhere',
      async () => count(await story.running('many'), 'node1 ') === 2 || undefined,
      patienceMs,
      500,
    );
    const { stdout, stderr } = await cluster.runAsync('node1', 'docker service logs many');
    assert.match(stdout, /many\.\S+@node1\s+\| hello/);
    assert.match(stderr, /incomplete log stream.*node \S+ is not available/s);
    await link('up');
    await eventually(
      'it is back',
      async () => !(await story.docker('node', 'ls', '--format={{.Status}}')).includes('Down') || undefined,
      patienceMs,
    );
    await eventually(
      'what ran there is gone',
      async () =>
        (await cluster.mustAsync('node2', 'docker ps --quiet --filter label=com.docker.swarm.service.name=many')) ===
          '' || undefined,
    );
    await story.remove('many');
    await cluster.untilGone('many');
  },
);
