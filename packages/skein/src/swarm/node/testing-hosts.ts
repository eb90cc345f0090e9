/** Hosts for tests: a real agent with a real certificate, and an executor that starts nothing. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger, systemClock } from '../../base/index.ts';
import { NodeSpec_Availability } from '../../base/swarmkit/gen/specs_pb.js';
import { Agent } from '../agent/index.ts';
import { FakeExecutor } from '../agent/testing.ts';
import { NodeIdentity } from '../identity/index.ts';
import type { startTestCluster, TestCluster } from '../manager/port/testing/port.ts';

export type TestContext = Parameters<typeof startTestCluster>[0];

interface Host {
  readonly agent: Agent;
  readonly executor: FakeExecutor;
  readonly identity: NodeIdentity;
  readonly directory: string;
}

export async function joinHost(
  t: TestContext,
  cluster: TestCluster,
  executor = new FakeExecutor(),
  clock = systemClock,
): Promise<Host> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-host-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const identity = await NodeIdentity.join(
    { directory: join(directory, 'certificates'), clock: systemClock, logger: silentLogger() },
    {
      addresses: [cluster.address],
      token: cluster.workerToken,
      availability: NodeSpec_Availability.ACTIVE,
      signal: AbortSignal.timeout(10_000),
    },
  );
  t.after(() => identity[Symbol.dispose]());
  const agent = await startAgent(t, identity, executor, directory, [cluster.address], clock);
  return { agent, executor, identity, directory };
}

export async function startAgent(
  t: TestContext,
  identity: NodeIdentity,
  executor: FakeExecutor,
  directory: string,
  managers: string[],
  clock = systemClock,
): Promise<Agent> {
  const stateDirectory = join(directory, 'agent');
  const agent = await Agent.start({
    executor,
    identity,
    managers,
    stateDirectory,
    clock,
    logger: silentLogger(),
  });
  t.after(() => agent.close({ stopTasks: false }));
  return agent;
}
