import assert from 'node:assert/strict';
import { part } from '../parts.ts';
import { count, forever, Story } from './story.ts';

export const updates = part(
  'updates roll, pause or roll back on failure, and can be rolled back by hand',
  async ({ cluster }) => {
    const story = new Story(cluster);
    const failing = `--args=sh -c 'exit 3'`;
    await story.create(
      'roll',
      '--replicas=3',
      '--update-order=start-first',
      '--update-parallelism=2',
      '--update-delay=1s',
      '--update-monitor=1s',
      '--update-failure-action=rollback',
      '--rollback-monitor=1s',
      '--rollback-parallelism=0',
      '--restart-delay=2s',
      ...forever,
    );
    await story.create(
      'halt',
      '--replicas=2',
      '--rollback-monitor=1s',
      '--update-monitor=1s',
      '--restart-delay=2s',
      ...forever,
    );
    await story.create(
      'on',
      '--replicas=2',
      '--update-monitor=500ms',
      '--update-failure-action=continue',
      '--restart-delay=2s',
      '--restart-max-attempts=1',
      ...forever,
    );
    await Promise.all([story.untilRunning('roll', 3), story.untilRunning('halt', 2), story.untilRunning('on', 2)]);

    const old = await story.tasks('halt', '{{.ID}}');
    const isOld = (task: string) => task.includes(' Running ') && old.some((id) => task.startsWith(id));
    await story.update('roll', '--env-add=V=2');
    // Without a delay, the second task would be replaced as soon as the first runs, before the first can fail.
    await story.update('halt', failing, '--update-delay=5m', '--update-monitor=5m');
    await story.update('on', failing);
    assert.match(await story.untilUpdate('roll', 'completed'), /update completed/);
    assert.equal(count(await story.tasks('roll'), '|Shutdown|'), 3);
    assert.match(
      await story.untilUpdate('halt', 'paused'),
      /update paused due to failure or early termination of task/,
    );
    const untouched = await story.tasks('halt', '{{.ID}} {{.CurrentState}}', '--filter=desired-state=running');
    assert.equal(untouched.filter(isOld).length, 1, `one task was left alone, of ${untouched.join(', ')}`);
    await story.untilUpdate('on', 'completed');

    await story.update('roll', failing, '--update-monitor=5m');
    await story.untilUpdate('roll', 'rollback_completed');
    await story.untilRunning('roll', 3);
    assert.match(
      await story.docker('service', 'inspect', '--format={{.Spec.TaskTemplate.ContainerSpec.Args}}', 'roll'),
      /sleep/,
    );
    assert.match(await story.docker('service', 'rollback', '--detach=false', 'halt'), /Service halt converged/);
    assert.equal((await story.running('halt')).length, 2);
    const before = (await story.tasks('halt', '{{.ID}}', '--filter=desired-state=running')).sort();
    await story.update('halt', '--force', '--update-parallelism=0');
    await story.untilUpdate('halt', 'completed');
    const after = (await story.tasks('halt', '{{.ID}}', '--filter=desired-state=running')).sort();
    assert.ok(after.length === 2 && after.every((id) => !before.includes(id)), 'a forced update replaces every task');
    await story.remove('roll', 'halt', 'on');
  },
);
