/** Each part creates a swarm of its own on the same two hosts. */
import { test } from 'node:test';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { runParts, startLab } from './parts.ts';
import { autolock } from './swarm/autolock.ts';
import { badInput } from './swarm/bad-input.ts';
import { debianClient } from './swarm/debian-client.ts';
import { fields } from './swarm/fields.ts';
import { leaving } from './swarm/leaving.ts';

test('swarms come and go', { concurrency: true }, async (context) => {
  await using cluster = await startLab('swarm', 2);
  await runParts(context, cluster, [fields, ...(isLong ? [debianClient] : []), badInput, autolock, leaving]);
});
