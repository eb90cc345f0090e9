/** Virtual IPs and published ports, on two nodes. With `isLong`, a range has 10,000 ports. */
import { test } from 'node:test';
import { connectTime } from './balancing/connect-time.ts';
import { portRanges } from './balancing/port-ranges.ts';
import { services } from './balancing/services.ts';
import { runParts, startLab } from './parts.ts';

test('balancing', { concurrency: true }, async (context) => {
  await using cluster = await startLab('balancing', 2, { managers: 1 });
  await runParts(context, cluster, [portRanges, connectTime, services]);
});
