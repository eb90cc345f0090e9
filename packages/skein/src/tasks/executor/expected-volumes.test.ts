import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { SkeinError } from '../../base/index.ts';
import { TaskSchema, VolumeClaim_Need } from '../../base/swarmkit/gen/objects_pb.js';
import type { ContainerRuntime, Volumes } from '../../runtime/container/types.ts';
import { checkVolumes } from './expected-volumes.ts';

/** Checks a first task on a node that lacks its volume, although another container uses that. */
function checkBeside(other: 'created' | 'being created'): Promise<void> {
  const volumes: Partial<Volumes> = {
    identify: async (_name, decide) => void (await decide(undefined, undefined)),
    users: () => ['other'],
    removals: () => [],
  };
  const state = () => {
    if (other === 'being created') throw new SkeinError('NotFound', 'No such container: other');
    return { Status: 'created' };
  };
  const expectedVolumes = [{ volume: 'media', generation: 1, need: VolumeClaim_Need.ANY }];
  const runtime = { volumes, state, running: () => [] } as unknown as ContainerRuntime;
  return checkVolumes(create(TaskSchema, { id: 'task', slot: 1n, expectedVolumes }), runtime, 'prepare');
}

test('a new volume is missing only if a complete container proves that it has existed', async () => {
  await assert.doesNotReject(checkBeside('being created'));
  await assert.rejects(checkBeside('created'), /volume media on this node is missing/);
});
