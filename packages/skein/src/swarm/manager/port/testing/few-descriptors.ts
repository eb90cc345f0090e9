/** Test process: a manager without free file descriptors, until it reads something from stdin. */
import { closeSync, openSync } from 'node:fs';
import { startTestCluster } from './port.ts';

const cleanups: (() => unknown)[] = [];
const cluster = await startTestCluster({ after: (cleanup) => cleanups.push(cleanup) });
const descriptors: number[] = [];
try {
  for (;;) descriptors.push(openSync('/dev/null', 'r'));
} catch (error) {
  if (!(error instanceof Error && 'code' in error && error.code === 'EMFILE')) throw error;
}
process.stdout.write(`${cluster.server.port}\n`);
process.stdin.once('data', () => {
  for (const descriptor of descriptors) closeSync(descriptor);
  process.stdout.write('released\n');
});
process.stdin.once('end', async () => {
  for (const cleanup of cleanups) await cleanup();
});
