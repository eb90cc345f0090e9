import type { Clock, Logger } from '../../../../base/index.ts';
import type { NodeIdentity } from '../../../identity/index.ts';
import type { Store } from '../../../store/types.ts';
import type { RestoreWait } from '../../addresses/restore-wait.ts';
import { commonServices } from '../../common-services.ts';
import { startLeaderServices } from '../../leader-services.ts';
import type { ClusterLogs } from '../../sessions/logs/types.ts';
import type { HostWitness } from '../../sessions/witness.ts';
import type { ServerLimits } from '../limits.ts';
import { ManagerPort } from '../manager-port.ts';

export interface ManagerServerOptions {
  /** Port 0 chooses a free port. */
  readonly listen: { readonly host: string; readonly port: number };
  readonly store: Store;
  readonly identity: NodeIdentity;
  readonly clusterId: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly witness?: HostWitness | undefined;
  readonly restoreWait?: RestoreWait;
  readonly limits?: ServerLimits | undefined;
}

/** The running server of a single manager. */
export interface ManagerServer extends AsyncDisposable {
  readonly host: string;
  readonly port: number;
  readonly logs: ClusterLogs;
  /** Ends the nodes' sessions, then closes the server. Takes at most two seconds. */
  close(): Promise<void>;
}

/** Serves the nodes from a store without replication, for tests. @throws Error of the socket (EADDRINUSE, EADDRNOTAVAIL). */
export async function startManagerServer(options: ManagerServerOptions): Promise<ManagerServer> {
  const { store, clusterId, logger, identity } = options;
  const port = await ManagerPort.open(options);
  const { refusals } = port;
  const leader = startLeaderServices({ ...options, nodeId: identity.nodeId, refusals });
  port.serve(store, commonServices({ store, clusterId, logger, refusals, leader: leader.calls }));
  const close = async () => {
    await leader[Symbol.asyncDispose]();
    await port[Symbol.asyncDispose]();
  };
  return { host: port.host, port: port.port, logs: leader.logs, close, [Symbol.asyncDispose]: close };
}
