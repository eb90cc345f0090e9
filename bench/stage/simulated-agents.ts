/**
 * A process with many workers: each joins a swarm with its own certificate, and runs the real agent with an executor that starts
 * nothing. It answers each message of its parent with an `AgentCounts`.
 *
 * Arguments: a directory, the number of agents, a manager's address and the join token.
 */
import { join } from 'node:path';
import { create } from '@bufbuild/protobuf';
import { builtInFeaturePlugins, createLogger, systemClock } from '../../packages/skein/src/base/index.ts';
import { NodeSpec_Availability } from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { NodeDescriptionSchema } from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { Agent } from '../../packages/skein/src/swarm/agent/index.ts';
import { FakeExecutor } from '../../packages/skein/src/swarm/agent/testing.ts';
import { NodeIdentity } from '../../packages/skein/src/swarm/identity/index.ts';

export interface AgentCounts {
  /** Agents that have a session now. */
  readonly connected: number;
  /** For each agent, how often it has got a session after being without one. */
  readonly sessions: readonly number[];
  /** Tasks that agents were ever given. */
  readonly tasks: number;
}

const joinedTogether = 8;
const joinTimeoutMs = 60_000;

const [directory = '', count = '', manager = '', token = ''] = process.argv.slice(2);
const workers: { isConnected: boolean; sessions: number; readonly executor: FakeExecutor }[] = [];
const rootLogger = createLogger('error');

async function startWorker(hostname: string): Promise<void> {
  const context = { clock: systemClock, logger: rootLogger.child({ hostname }) };
  const identity = await NodeIdentity.join(
    { ...context, directory: join(directory, hostname, 'certificates') },
    {
      addresses: [manager],
      token,
      availability: NodeSpec_Availability.ACTIVE,
      signal: AbortSignal.timeout(joinTimeoutMs),
    },
  );
  const executor = new FakeExecutor();
  executor.description = create(NodeDescriptionSchema, {
    hostname,
    platform: { architecture: 'x86_64', os: 'linux' },
    resources: { nanoCpus: 8_000_000_000n, memoryBytes: 32n * 1024n ** 3n },
    engine: { plugins: [{ type: 'Network', name: 'overlay' }, ...builtInFeaturePlugins] },
  });
  const worker = { isConnected: false, sessions: 0, executor };
  workers.push(worker);
  const stateDirectory = join(directory, hostname, 'agent');
  const agent = await Agent.start({ ...context, executor, identity, managers: [manager], stateDirectory });
  agent.onChange(({ connected }) => {
    if (connected && !worker.isConnected) worker.sessions++;
    worker.isConnected = connected;
  });
}

process.on('disconnect', () => process.exit());
process.on('message', () => {
  process.send?.({
    connected: workers.filter(({ isConnected }) => isConnected).length,
    sessions: workers.map(({ sessions }) => sessions),
    tasks: workers.reduce((sum, { executor }) => sum + executor.controllers.size, 0),
  } satisfies AgentCounts);
});

const hostnames = Array.from({ length: Number(count) }, (_, index) => `worker${index + 1}`).values();
await Promise.all(
  Array.from({ length: joinedTogether }, async () => {
    for (const hostname of hostnames) await startWorker(hostname);
  }),
);
