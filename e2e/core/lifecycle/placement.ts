import assert from 'node:assert/strict';
import { part } from '../parts.ts';
import { count, forever, Story } from './story.ts';

export const placement = part(
  'tasks follow labels, drain and pause, and role changes are answered honestly',
  async ({ cluster, alone }) => {
    await alone();
    const story = new Story(cluster);
    assert.match(await story.refused('node', 'demote', 'node1'), /attempting to demote the last manager of the swarm/);
    await story.docker('node', 'update', '--label-add=rack=b', 'node2');
    await story.create('two', '--replicas=3', '--replicas-max-per-node=1', ...forever);
    await story.create('wide', '--replicas=4', '--placement-pref=spread=node.labels.rack', ...forever);
    await story.create('each', '--mode=global', ...forever);
    await Promise.all([story.untilRunning('two', 2), story.untilRunning('wide', 4), story.untilRunning('each', 2)]);
    await story.untilTasks('two', 'one waits', (lines) => count(lines, 'max replicas per node limit exceed') === 1);
    assert.equal(count(await story.running('wide'), 'node2 '), 2);
    await story.docker('node', 'update', '--availability=drain', 'node2');
    await story.untilTasks('wide', 'all on node1', (lines) => count(lines, 'node1|Running|Running ') === 4);
    await story.untilRunning('each', 1);
    await story.docker('node', 'update', '--availability=pause', 'node2');
    await story.docker('service', 'scale', '--detach', 'wide=5');
    await story.untilRunning('wide', 5);
    assert.equal(count(await story.running('wide'), 'node2 '), 0, 'a paused node gets nothing new');
    await story.docker('node', 'update', '--availability=active', 'node2');
    await story.untilRunning('each', 2);
    await story.remove('two', 'wide', 'each');
  },
);
