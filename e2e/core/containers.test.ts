/** Standalone containers, on two nodes of a swarm. With `isLong`, Compose deploys more stacks. */
import { test } from 'node:test';
import { cases } from './containers/cases.ts';
import { compose } from './containers/compose.ts';
import { run } from './containers/run.ts';
import { runParts, startLab } from './parts.ts';

test('standalone containers', { concurrency: true }, async (context) => {
  await using cluster = await startLab('containers', 2, { managers: 1 });
  await runParts(context, cluster, [compose, cases, run]);
});
