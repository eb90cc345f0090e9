/** Shared by tests of the manager's server: a cluster with an in-memory store, its root and its manager. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { create } from '@bufbuild/protobuf';
import { type Clock, newObjectId, silentLogger, systemClock } from '../../../../base/index.ts';
import { ClusterSchema, NodeSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability, NodeSpec_Membership } from '../../../../base/swarmkit/gen/specs_pb.js';
import { IssuanceStatus_State, ManagerStatus_Reachability, NodeRole } from '../../../../base/swarmkit/gen/types_pb.js';
import {
  clusterRootCa,
  connectManager,
  createRootCa,
  type ManagerConnection,
  managerRole,
  NodeIdentity,
} from '../../../identity/index.ts';
import { openStore, type ReplicaStore } from '../../../store/index.ts';
import type { HostWitness } from '../../sessions/witness.ts';
import type { ServerLimits } from '../limits.ts';
import { type ManagerServer, startManagerServer } from './server.ts';

export interface TestCluster {
  readonly store: ReplicaStore;
  readonly clusterId: string;
  readonly server: ManagerServer;
  readonly identity: NodeIdentity;
  readonly address: string;
  readonly workerToken: string;
  readonly managerToken: string;
  readonly directory: string;
  readonly clock: Clock;
}

export interface TestClusterOptions {
  readonly clock?: Clock;
  readonly host?: string;
  readonly witness?: HostWitness | undefined;
  readonly limits?: ServerLimits;
}

/** Starts a manager on a free port of 127.0.0.1, or of `host`. Everything ends with the test. */
export async function startTestCluster(
  t: { after(action: () => unknown): void },
  { clock = systemClock, host = '127.0.0.1', witness, limits }: TestClusterOptions = {},
): Promise<TestCluster> {
  const logger = silentLogger();
  const directory = mkdtempSync(join(tmpdir(), 'skein-manager-'));
  const store = openStore({ path: ':memory:', logger });
  const [clusterId, nodeId] = [newObjectId(), newObjectId()];
  const authority = await createRootCa(clock.date());
  const rootCa = clusterRootCa(authority);
  const { worker: workerToken = '', manager: managerToken = '' } = rootCa.joinTokens ?? {};
  const identity = await NodeIdentity.issue(
    { directory: join(directory, 'manager'), clock, logger },
    authority,
    { organization: clusterId, role: managerRole, nodeId },
    90 * 86_400,
  );
  store.update((transaction) => {
    transaction.create(
      'cluster',
      create(ClusterSchema, {
        id: clusterId,
        spec: { annotations: { name: 'default' } },
        rootCa,
        networkBootstrapKeys: [1n, 2n, 3n].map((lamportTime) => ({ subsystem: 'networking:gossip', lamportTime })),
      }),
    );
  });
  const server = await startManagerServer({
    listen: { host, port: 0 },
    store,
    identity,
    clusterId,
    clock,
    logger,
    witness,
    limits,
  });
  const address = `127.0.0.1:${server.port}`;
  store.update((transaction) => {
    transaction.create(
      'node',
      create(NodeSchema, {
        id: nodeId,
        role: NodeRole.MANAGER,
        spec: { desiredRole: NodeRole.MANAGER, membership: NodeSpec_Membership.ACCEPTED },
        certificate: { cn: nodeId, role: NodeRole.MANAGER, status: { state: IssuanceStatus_State.ISSUED } },
        managerStatus: { addr: address, leader: true, reachability: ManagerStatus_Reachability.REACHABLE },
      }),
    );
  });
  t.after(async () => {
    await server.close();
    identity[Symbol.dispose]();
    store[Symbol.dispose]();
    rmSync(directory, { recursive: true, force: true });
  });
  return { store, clusterId, server, identity, address, workerToken, managerToken, directory, clock };
}

/** Joins a new worker. */
export async function joinTestCluster(
  t: { after(action: () => unknown): void },
  { clock, address, workerToken }: Pick<TestCluster, 'clock' | 'address' | 'workerToken'>,
  { token = workerToken, availability = NodeSpec_Availability.ACTIVE } = {},
): Promise<NodeIdentity> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-worker-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const identity = await NodeIdentity.join(
    { directory, clock, logger: silentLogger() },
    { addresses: [address], token, availability, signal: AbortSignal.timeout(30_000) },
  );
  t.after(() => identity[Symbol.dispose]());
  return identity;
}

/** Connects with a node's certificate. */
export function connectNode(
  t: { after(action: () => unknown): void },
  { address, identity }: TestCluster,
  client: { readonly certificate: string; readonly key: string },
): ManagerConnection {
  const { rootCa } = identity.credentials;
  const connection = connectManager(address, { rootCa, serverName: managerRole, client });
  t.after(() => connection[Symbol.dispose]());
  return connection;
}
