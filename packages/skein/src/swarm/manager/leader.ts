import type { ServiceImpl } from '@connectrpc/connect';
import type { Logger } from '../../base/index.ts';
import { systemClock } from '../../base/index.ts';
import type { Managers } from '../../base/swarmkit/gen/managers_pb.js';
import type { ManagerKeys } from '../keys/index.ts';
import type { Replication } from '../replication/index.ts';
import type { NodeVolumes } from '../rpc/index.ts';
import { Quarantine } from './addresses/index.ts';
import { RestoreWait } from './addresses/restore-wait.ts';
import { createControl } from './control/index.ts';
import type { Control } from './control/types.ts';
import { upgradeSwarm } from './control/upgrade.ts';
import { Survey } from './data/survey.ts';
import { Drainer, followShutdown } from './goals/drain/index.ts';
import { type HttpProxies, Issuer } from './goals/https/index.ts';
import { Mover } from './goals/moves/mover.ts';
import { LeaderServices } from './leader-services.ts';
import { type LocalRoute, startManagerLoops } from './loops.ts';
import { DataKeyRotation } from './members/data-key-rotation.ts';
import { DataPathChanger } from './members/data-path/index.ts';
import { type KeyExchange, ManagerStatuses, managersService, type Peers, RoleManager } from './members/group/index.ts';
import { Loop } from './model/loop.ts';
import type { ManagerPort } from './port/index.ts';
import { ImageOrders } from './replacement/image-orders.ts';
import { Successors } from './replacement/index.ts';
import type { ClusterLogs } from './sessions/logs/types.ts';
import type { HostWitness } from './sessions/witness.ts';
import { Recorder } from './timeline/index.ts';

export interface LeaderOptions {
  readonly replication: Replication;
  readonly peers: Peers;
  readonly own: { readonly nodeId: string; readonly address: string };
  readonly keys: ManagerKeys;
  readonly exchange: KeyExchange;
  readonly clusterId: string;
  readonly refusals: ManagerPort['refusals'];
  readonly logger: Logger;
  readonly localRoutes?: (() => readonly LocalRoute[]) | undefined;
  readonly hostBeganWithWait?: boolean | undefined;
  readonly witness?: HostWitness | undefined;
  readonly nodeVolumes?: NodeVolumes | undefined;
  readonly httpProxies?: (() => HttpProxies) | undefined;
}

/** Everything that only the leading manager runs: the loops, and the services for nodes. */
export class Leader implements AsyncDisposable {
  readonly control: Control;
  readonly logs: ClusterLogs;
  readonly calls: LeaderServices['calls'];
  readonly #parts: AsyncDisposableStack;

  private constructor(control: Control, services: LeaderServices, parts: AsyncDisposableStack) {
    this.control = control;
    this.logs = services.logs;
    this.calls = services.calls;
    this.#parts = parts;
  }

  /** @throws Error if a part does not start. Nothing is left running then. */
  static async start(options: LeaderOptions): Promise<Leader> {
    const { replication, own, logger, localRoutes, nodeVolumes } = options;
    const { store } = replication;
    upgradeSwarm(store, logger, options.hostBeganWithWait ?? false);
    await using parts = new AsyncDisposableStack();
    const context = { store, clock: systemClock, logger };
    const recorder = parts.use(new Recorder(context));
    parts.use(new ManagerStatuses(options));
    // Started before any node can report the end of a task.
    const quarantine = parts.use(new Quarantine(store, systemClock));
    const managers: ServiceImpl<typeof Managers> = managersService(options);
    const dataPath = new DataPathChanger(context);
    const restoreWait = parts.use(new RestoreWait(context));
    const orders = parts.use(new ImageOrders(systemClock));
    const successors = new Successors(systemClock, orders, quarantine);
    const services = parts.use(
      new LeaderServices({
        ...options,
        ...context,
        nodeId: own.nodeId,
        managers,
        dataPath,
        quarantine,
        restoreWait,
        orders,
        followShutdown: (nodeId, shutdown) => followShutdown(store, nodeId, shutdown, systemClock.date()),
      }),
    );
    parts.use(new Loop(context, dataPath)).start();
    const survey = nodeVolumes && parts.use(new Survey(context, nodeVolumes));
    parts.use(startManagerLoops({ ...context, localRoutes, quarantine, survey, orders, successors }));
    const issuer = parts.use(new Issuer({ ...context, httpProxies: options.httpProxies }));
    parts.use(new Loop(context, issuer)).start();
    const mover = survey && parts.use(new Mover(context, nodeVolumes, survey, successors));
    parts.use(new RoleManager(replication, own.nodeId, logger));
    const members = () => replication.members();
    parts.use(new DataKeyRotation({ ...options, store, ownId: own.nodeId, members }));
    const copied = (move: string): number => mover?.copied(move) ?? 0;
    const round = mover?.round.bind(mover);
    const helpers = { localRoutes, quarantine, members, nodeVolumes, copied, round, dataPath, orders, recorder };
    const control = createControl({ store, logger, ...helpers });
    parts.use(new Drainer(context, control.volumes, successors));
    return new Leader(control, services, parts.move());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#parts.disposeAsync();
  }
}
