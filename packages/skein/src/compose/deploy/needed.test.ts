import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deploymentLabel, mayFinish } from '../../base/containers/compose-labels.ts';
import type { ServiceSpec } from '../../base/engine-api/index.ts';
import { partOf } from '../../base/testing.ts';
import type { Stack } from '../read/load.ts';
import { changesOf } from './changes.ts';
import { keepUnchanged } from './needed.ts';
import { describePlanned, type PlannedService } from './services.ts';
import type { Target } from './target.ts';

/** Plans a service that 0.2.0 deployed, and that now gets the label and the constraint which tie it to its volumes. */
async function planned(Mode: ServiceSpec['Mode'], Image: string): Promise<PlannedService> {
  const specOf = (Labels: Record<string, string>, Constraints: string[], image: string): ServiceSpec => ({
    Labels,
    Mode,
    TaskTemplate: { ContainerSpec: { Image: image }, RestartPolicy: { Condition: 'none' }, Placement: { Constraints } },
  });
  const before = specOf({ [deploymentLabel]: '1' }, ['own'], 'first');
  const spec = specOf({ 'skein.volumes': 'share' }, ['of another service', 'own'], Image);
  const service: PlannedService = {
    ...{ key: 'a', name: 'a', spec, existing: { Spec: before }, changes: changesOf(before, spec, new Map()) },
    ...{ headers: {}, warnings: [], hasLocalImage: false, action: 'update' },
  };
  const client = partOf<Target['client']>({ list: async () => [] });
  await keepUnchanged(partOf<Target>({ client }), partOf<Stack>({ name: 'stack', services: {} }), [service]);
  return service;
}

test('a job of 0.2.0 with a volume runs again only after a change of its files', async () => {
  const job = { ReplicatedJob: {} };
  assert.deepEqual(describePlanned(await planned(job, 'first')), ['Would not change job a']);
  assert.equal(describePlanned(await planned(job, 'second'))[0], 'Would run job a again');
});

test('a finished service of 0.2.0 runs with each deployment only after a change of its files', async () => {
  const [same, changed] = [await planned({ Replicated: {} }, 'first'), await planned({ Replicated: {} }, 'second')];
  assert.deepEqual([same.action, mayFinish(same.spec.Labels), mayFinish(changed.spec.Labels)], ['update', false, true]);
});
