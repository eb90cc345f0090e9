import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { SkeinError, silentLogger } from '../../base/index.ts';
import { type Task, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { partOf } from '../../base/testing.ts';
import type { Volumes } from '../../runtime/container/types.ts';
import { TemporaryError } from '../../swarm/agent/types.ts';
import { ExclusiveSlots } from './exclusive-slots.ts';
import { containerIdOf, swarmLabels } from './names.ts';

const never = new AbortController().signal;

interface Place {
  readonly service?: string;
  readonly slot?: bigint;
  readonly nodeId?: string;
  readonly version?: bigint;
  readonly image?: string;
  readonly desired?: TaskState;
  readonly isExclusive?: boolean;
}

function task(id: string, place: Place = {}): Task {
  return create(TaskSchema, {
    id,
    slot: place.slot ?? 1n,
    nodeId: place.nodeId ?? 'node',
    serviceId: place.service ?? 'db',
    serviceAnnotations: { name: place.service ?? 'db' },
    specVersion: { index: place.version ?? 1n },
    spec: { runtime: { case: 'container', value: { image: place.image ?? 'db:1' } } },
    desiredState: place.desired ?? TaskState.RUNNING,
    expectedVolumes: place.isExclusive ? [{ volume: 'data', isExclusive: true }] : [],
  });
}

/** A host whose containers are those of the tasks in `running`. */
function host(...tasks: Task[]) {
  const running = new Map(tasks.map((each) => [containerIdOf(each.id), each]));
  const stopped: string[] = [];
  let stopping = async (): Promise<void> => {};
  const runtime = {
    volumes: partOf<Volumes>({ users: () => [...running.keys()] }),
    running: () => [...running].map(([id, each]) => ({ id, labels: swarmLabels(each) })),
    stop: async (id: string) => {
      await stopping();
      stopped.push(running.get(id)?.id ?? '');
      running.delete(id);
    },
  };
  const slots = new ExclusiveSlots(runtime, silentLogger());
  const start = async (next: Task, kept: string[] = []) => {
    slots.manage(next);
    await slots.start(next, kept, never, async () => void running.set(containerIdOf(next.id), next));
    return [...running.values()].map(({ id }) => id);
  };
  return {
    slots,
    running,
    stopped,
    start,
    fail: (why: string) => {
      stopping = async () => {
        throw new SkeinError('DeadlineExceeded', why);
      };
    },
  };
}

test('a running task is unknown until it has a controller', () => {
  const { slots } = host(task('old'));
  assert.equal(slots.hasUnknownTasks(), true);
  slots.manage(task('old'));
  assert.equal(slots.hasUnknownTasks(), false);
});

test('a task starts only after the previous task of its slot has stopped, whatever the manager requests', async () => {
  for (const desired of [TaskState.RUNNING, TaskState.SHUTDOWN, TaskState.REMOVE]) {
    const old = task('old', { desired });
    const { slots, running, start } = host(old);
    slots.manage(old);
    await assert.rejects(start(task('new')), (error) => {
      assert.ok(error instanceof TemporaryError);
      return /task old of the same slot/.test(error.message);
    });
    assert.deepEqual([...running.keys()], [containerIdOf('old')]);
    running.delete(containerIdOf('old'));
    assert.deepEqual(await start(task('new')), ['new']);
  }
});

test('an update with start-first may overlap with the old task until that has to stop', async () => {
  const old = task('old');
  const { slots, running, start } = host(old);
  slots.manage(old);
  assert.deepEqual(await start(task('new', { version: 2n, image: 'db:2' })), ['old', 'new']);
  running.delete(containerIdOf('new'));
  slots.manage(task('old', { desired: TaskState.SHUTDOWN }));
  await assert.rejects(start(task('new', { version: 2n, image: 'db:2' })), TemporaryError);
});

test('a replacement of the same spec waits although the manager wants both, also after the service was scaled', async () => {
  const old = task('old');
  const { slots, start } = host(old);
  slots.manage(old);
  await assert.rejects(start(task('new', { version: 2n })), TemporaryError);
});

test('with start-first, the host itself stops a predecessor that writes to a volume of the slot', async () => {
  const { slots, start, stopped } = host(task('old'));
  slots.manage(task('old'));
  const next = task('new', { image: 'db:2' });
  await assert.rejects(start(next, ['db.0.x']), /waiting for task old/);
  assert.deepEqual([await start(next, ['db.0.x']), stopped], [['new'], ['old']]);
});

test('a container that no assigned task owns is stopped first', async () => {
  const { stopped, start } = host(task('forgotten', { desired: TaskState.SHUTDOWN }));
  await assert.rejects(start(task('new')), TemporaryError);
  assert.deepEqual(await start(task('new')), ['new']);
  assert.deepEqual(stopped, ['forgotten']);
});

test('if an unassigned container cannot be stopped, the new task waits and reports why', async () => {
  const { running, start, fail } = host(task('forgotten'));
  fail('did not end within 10 s of SIGKILL');
  await assert.rejects(start(task('new')), TemporaryError);
  await assert.rejects(start(task('new')), /task forgotten of the same slot to stop on this node: did not end within/);
  assert.equal(running.size, 1);
});

test('tasks of other slots and services do not wait; those of a global service on the same host do, even after it rejoined', async () => {
  const { start } = host(task('a'), task('b', { slot: 2n }), task('c', { service: 'web' }));
  assert.deepEqual(await start(task('d', { slot: 3n })), ['a', 'b', 'c', 'd']);

  const global = host(task('old', { slot: 0n, nodeId: 'before' }));
  await assert.rejects(global.start(task('new', { slot: 0n, nodeId: 'after' })), TemporaryError);
  assert.deepEqual(global.stopped, ['old']);
});

test('if two tasks of a slot start at the same time, only one runs', async () => {
  const { running, start } = host();
  const outcomes = await Promise.allSettled([start(task('a')), start(task('b'))]);
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ['fulfilled', 'rejected'],
  );
  assert.equal(running.size, 1);
});

test('the only writer of a volume waits for its predecessor, and for a stopping task of another service', async () => {
  const running = new Map<string, Task>();
  const slots = new ExclusiveSlots(
    {
      volumes: partOf<Volumes>({ users: () => [...running.keys()] }),
      running: () => [...running].map(([id, each]) => ({ id, labels: swarmLabels(each) })),
      stop: async () => assert.fail('it stops a task that a manager knows'),
    },
    silentLogger(),
  );
  const startBeside = (other: Task) => {
    running.clear();
    running.set(containerIdOf(other.id), other);
    slots.manage(other);
    return slots.start(task('new', { image: 'db:2', isExclusive: true }), [], never, async () => {});
  };
  await assert.rejects(startBeside(task('old')), /waiting for task old of the same slot/);
  await assert.rejects(
    startBeside(task('gone', { service: 'other', desired: TaskState.REMOVE })),
    /task gone to stop: it writes to volume data/,
  );
  await startBeside(task('sharer', { service: 'other' }));
});
