/** Networks of all kinds, and policy, on two nodes whose swarm has an address pool and a data path of its own. */
import { test } from 'node:test';
import { broadcast } from './networks/broadcast.ts';
import { changes, createSwarm } from './networks/data-path.ts';
import { dualStack } from './networks/dual-stack.ts';
import { egress } from './networks/egress.ts';
import { guard } from './networks/guard.ts';
import { nodeNetworks } from './networks/node-networks.ts';
import { overlays } from './networks/overlays.ts';
import { reach } from './networks/reach.ts';
import { runParts, startLab } from './parts.ts';

test('networks', { concurrency: true }, async (context) => {
  await using cluster = await startLab('networks', 2);
  await createSwarm(context, cluster);
  await runParts(context, cluster, [overlays, nodeNetworks, dualStack, guard, broadcast, reach]);
  // It expects the doctor to find nothing else.
  await runParts(context, cluster, [egress]);
  await runParts(context, cluster, [changes]);
});
