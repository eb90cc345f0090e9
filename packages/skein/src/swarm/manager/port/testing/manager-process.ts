/** Test process: a manager that collects garbage as the daemon of a manager does. It ends with its parent. */
import { collectAtSteadyGrowth } from '../../../../base/host/garbage.ts';
import { startTestCluster, type TestCluster } from './port.ts';

/** The message of the process to its parent, once it listens. */
export interface ManagerProcessReady extends Pick<TestCluster, 'address' | 'workerToken'> {
  readonly port: number;
  readonly rootCa: string;
}

collectAtSteadyGrowth();
const cleanups: (() => unknown)[] = [];
const { address, workerToken, server, identity } = await startTestCluster({ after: (step) => cleanups.push(step) });
process.once('disconnect', async () => {
  for (const cleanup of cleanups) await cleanup();
});
const ready: ManagerProcessReady = { address, workerToken, port: server.port, rootCa: identity.credentials.rootCa };
process.send?.(ready);
