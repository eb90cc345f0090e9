import assert from 'node:assert/strict';
import { test } from 'node:test';
import { completedText } from '../../../base/containers/evidence.ts';
import type { ReplicaFacts } from '../../model/facts.ts';
import { adviceFor } from './task-advice.ts';

const remedy = (error: string, rest: Partial<ReplicaFacts> = {}): string =>
  adviceFor('db', { wanted: 1, running: 0, starting: 0, crashes: 0, error, ...rest }, 'node2')?.remedy ?? 'none';

test('the advice fits the error of the task', () => {
  const cases = {
    'task: non-zero exit (137): out of memory (limit 1GiB)': /^docker service update --limit-memory 2048m db$/,
    'task: non-zero exit (137): out of memory (the host ran out)': /the host's memory.* on node2: ps /,
    'task: non-zero exit (137): ended by SIGKILL': /^none$/,
    'task: non-zero exit (1): last output: source path not found: /x': /^none$/,
    'No such image: a:1: no matching manifest for linux/arm64 in the manifest list entries': /the processor of node2/,
    'No such image: a:1: manifest for a:1 not found: manifest unknown': /^push a:1, /,
    'No such image: a:1: pull access denied for a': /docker login .* --with-registry-auth/,
    'No such image: a:1: toomanyrequests': /^wait for/,
    'No such image: a:1: connection refused': /^on node2: docker pull 'a:1'$/,
    'invalid bind mount source, source path not found: /srv/$(my) data': /mkdir -p '\/srv\/\$\(my\) data'$/,
    'starting container failed: OCI runtime create failed: exec: "x": executable file not found': /--entrypoint/,
  };
  for (const [error, expected] of Object.entries(cases)) assert.match(remedy(error), expected, error);
  assert.equal(remedy('task: non-zero exit (1)', { canRollBack: true }), 'docker service rollback db');
});

test('the advice for a task without a node names the constraint, or the node that is out of service', () => {
  const of = (placement: NonNullable<ReplicaFacts['placement']>): string => remedy('no suitable node', { placement });
  assert.match(
    of({ unsatisfied: ['node.labels.disk == ssd'] }),
    /--label-add 'disk=ssd' NODE; .* 'node.labels.disk == ssd' db$/,
  );
  assert.equal(
    of({ unsatisfied: [], unavailable: { node: 'node3', state: 'drained' } }),
    'docker node update --availability active node3',
  );
});

test('an error with several causes gets a test for each, and no remedy that presupposes one', () => {
  const causes = (error: string): string => {
    const advice = adviceFor('db', { wanted: 1, running: 0, starting: 0, crashes: 2, error }, 'node2');
    assert.deepEqual([advice?.because, advice?.remedy], [undefined, undefined]);
    return advice?.possible?.map(({ cause }) => cause).join(' | ') ?? '';
  };
  const ended = 'task: non-zero exit (1): last output: exec /app:';
  assert.match(causes(`${ended} exec format error`), /processor of node2 \| .* without #!$/);
  assert.match(causes(`${ended} no such file or directory`), /Windows line ends .* \| .* interpreter of \/app/);
  assert.match(causes(completedText), /background.* \| .* without a terminal \| .* should be a job$/);
});
