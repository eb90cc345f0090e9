import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeRuntime, fakeContainer } from '../api/testing/fake-runtime.ts';
import { reference } from '../api/testing/reference.ts';
import { SkeinError } from '../base/index.ts';
import { containerIdOf, taskLabel } from '../tasks/executor/index.ts';
import { removeTaskContainers } from './removal.ts';

test('a node that has left removes the containers of tasks, and names those that stay', async () => {
  const runtime = new FakeRuntime(reference.imageInspect, reference.imageSummary);
  const ids = { slow: containerIdOf('slow'), stuck: containerIdOf('stuck'), standalone: 'a'.repeat(64) };
  for (const [name, id] of Object.entries(ids)) {
    const container = fakeContainer(reference.containerInspect, id, name);
    container.Config.Labels = { [taskLabel.taskId]: name };
    runtime.containers.set(id, container);
  }
  const stop = runtime.stop.bind(runtime);
  runtime.stop = (id) => (id === ids.stuck ? Promise.reject(new SkeinError('Unavailable', 'no containerd')) : stop(id));
  const disconnected: string[] = [];
  const network = { down: async (id: string) => void disconnected.push(id) };
  await assert.rejects(removeTaskContainers(runtime, network), /has left the swarm, but .*\nstuck: no containerd$/);
  assert.deepEqual([...runtime.containers.keys()], [ids.stuck, ids.standalone]);
  assert.deepEqual(disconnected, [ids.slow]);
});
