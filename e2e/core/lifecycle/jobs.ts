import assert from 'node:assert/strict';
import { part } from '../parts.ts';
import { count, Story } from './story.ts';

export const jobs = part(
  'jobs run to completion with limited concurrency, and again with each update',
  async ({ cluster }) => {
    const story = new Story(cluster);
    const job = ['--mode=replicated-job', '--replicas=3', '--max-concurrent=2', '--restart-condition=on-failure'];
    const words = ['service', 'create', '--no-resolve-image', '--detach=false'];
    const created = await story.docker(...words, '--name=job', ...job, 'ubuntu', 'sleep', '1');
    assert.match(created, /active tasks: 2 out of 2 tasks[\s\S]*job complete/);
    const status = (name: string) => story.docker('service', 'ls', `--filter=name=${name}`, '--format={{.Replicas}}');
    assert.equal(await status('job'), '0/2 (3/3 completed)');
    assert.match(await cluster.mustAsync('node1', 'skein service update --force job'), /job complete/);
    assert.equal(await story.docker('service', 'inspect', '--format={{.JobStatus.JobIteration.Index}}', 'job'), '1');
    assert.equal(count(await story.tasks('job'), '|Complete '), 6);
    await cluster.mustAsync('node1', 'skein service create --mode global-job --quiet --name all ubuntu true');
    assert.equal(await status('all'), '0/0 (2/2 completed)');
    assert.match(await cluster.mustAsync('node1', 'skein service ls'), /all +global job +0\/0 \(2\/2 completed\)/);
    await story.remove('job', 'all');
  },
);
