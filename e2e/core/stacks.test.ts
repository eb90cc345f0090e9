/** Stacks, and services with special needs, on two nodes. */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { runParts, startLab } from './parts.ts';
import { composeKeys } from './stacks/compose-keys.ts';
import { composeRuns } from './stacks/compose-runs.ts';
import { deployments } from './stacks/deploy.ts';
import { describeDevices, devices } from './stacks/devices.ts';
import { fiveServices } from './stacks/five-services.ts';
import { projectFiles } from './stacks/project-files.ts';
import { reports } from './stacks/reports.ts';

test('stacks', { concurrency: true }, async (context) => {
  using files = mkdtempDisposableSync(join(tmpdir(), 'skein-devices-'));
  const daemonFlags = { node2: describeDevices(files.path) };
  await using cluster = await startLab('stacks', 2, { managers: 1, daemonFlags });
  await runParts(context, cluster, [
    deployments,
    fiveServices,
    composeKeys,
    composeRuns,
    projectFiles,
    reports,
    devices,
  ]);
});
