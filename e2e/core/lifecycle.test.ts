/** The life of services and jobs on two nodes. With `isLong`, a service scales to a hundred tasks. */
import { test } from 'node:test';
import { jobs } from './lifecycle/jobs.ts';
import { outage } from './lifecycle/outage.ts';
import { placement } from './lifecycle/placement.ts';
import { restarts } from './lifecycle/restarts.ts';
import { settings } from './lifecycle/settings.ts';
import { updates } from './lifecycle/updates.ts';
import { runParts, startLab } from './parts.ts';

test('services and jobs follow their specification', { concurrency: true }, async (context) => {
  await using cluster = await startLab('lifecycle', 2, { managers: 1 });
  await runParts(context, cluster, [jobs, settings, updates, restarts, placement, outage]);
});
