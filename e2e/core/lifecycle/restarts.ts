import assert from 'node:assert/strict';
import { eventually } from '../../support/cluster.ts';
import { part } from '../parts.ts';
import { count, forever, patienceMs, Story } from './story.ts';

export const restarts = part(
  'restarts, health checks, stops, and a task that waits for a label',
  async ({ cluster }) => {
    const story = new Story(cluster);
    await story.create(
      'tries',
      '--restart-condition=on-failure',
      '--restart-max-attempts=2',
      '--restart-delay=200ms',
      'ubuntu',
      'sh',
      '-c',
      'exit 4',
    );
    await story.create('once', '--restart-condition=none', 'ubuntu', 'true');
    await story.create(
      'ill',
      '--restart-condition=none',
      '--health-cmd=false',
      '--health-interval=300ms',
      '--health-retries=2',
      ...forever,
    );
    const onNode1 = '--constraint=node.hostname==node1';
    const waits = ['--health-start-period=5m', '--health-start-interval=500ms', '--health-interval=1h'];
    await story.create('well', onNode1, '--health-cmd=test -e /tmp/ok', ...waits, ...forever);
    await story.create('mars', '--constraint=node.labels.planet==mars', ...forever);
    const containerOf = (name: string) =>
      story.docker('ps', '--quiet', `--filter=label=com.docker.swarm.service.name=${name}`);
    const well = await eventually(
      'its container runs',
      async () => (await containerOf('well')) || undefined,
      patienceMs,
    );
    assert.equal((await story.running('well')).length, 0, 'it runs when it is healthy, not before');
    await story.docker('exec', well, 'touch', '/tmp/ok');

    const patient = [onNode1, '--stop-grace-period=1h', 'ubuntu', 'sh', '-c', 'trap exit USR1; sleep 1000 & wait'];
    await story.create('polite', '--stop-signal=SIGUSR1', ...patient);
    await story.create('deaf', ...patient);
    await story.untilRunning('polite', 1);
    await story.untilRunning('deaf', 1);
    await story.remove('deaf', 'polite');
    await cluster.untilGone('polite');
    const deaf = await containerOf('deaf');
    assert.notEqual(deaf, '', 'the deaf one has its grace period');
    await story.docker('kill', deaf);

    await story.untilRunning('well', 1);
    await story.untilTasks('tries', 'three tries', (lines) => count(lines, 'task: non-zero exit (4)') === 3);
    await story.untilTasks(
      'once',
      'one task',
      (lines) => lines.length === 1 && count(lines, '|Shutdown|Complete') === 1,
    );
    await story.untilTasks('ill', 'it fails', (lines) => count(lines, 'unhealthy container') === 1);
    await story.untilTasks(
      'mars',
      'it says why',
      (lines) => count(lines, 'no suitable node (scheduling constraints not satisfied on 2 nodes)') === 1,
    );
    await story.docker('node', 'update', '--label-add=planet=mars', 'node2');
    await story.untilRunning('mars', 1);
    assert.equal(count(await story.tasks('tries'), 'non-zero exit'), 3, 'and no fourth try');
    await story.remove('tries', 'once', 'ill', 'well', 'mars');
  },
);
