import { systemClock } from '../../base/index.ts';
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
import { type LeaderServices, startLeaderServices } from './leader-services.ts';
import { type LocalRoute, startManagerLoops } from './loops.ts';
import { DataKeyRotation } from './members/data-key-rotation.ts';
import { DataPathChanger } from './members/data-path/index.ts';
import {
  type KeyExchange,
  ManagerStatuses,
  type ManagersServiceOptions,
  managersService,
  RoleManager,
} from './members/group/index.ts';
import { Loop } from './model/loop.ts';
import type { ManagerPort } from './port/index.ts';
import { ImageOrders } from './replacement/image-orders.ts';
import { Successors } from './replacement/index.ts';
import type { HostWitness } from './sessions/witness.ts';
import { Recorder } from './timeline/index.ts';

/** The leader's knowledge of its host, and its ways to other hosts. */
export interface HostOptions {
  /** Routes of this host. Networks must not overlap them. */
  readonly localRoutes?: (() => readonly LocalRoute[]) | undefined;
  /** See `upgradeSwarm`. */
  readonly hostBeganWithWait?: boolean | undefined;
  /** Whether this host can reach the nodes' hosts. */
  readonly witness?: HostWitness | undefined;
  readonly nodeVolumes?: NodeVolumes | undefined;
  /** For the requests to an ACME authority. */
  readonly httpProxies?: (() => HttpProxies) | undefined;
}

export interface LeaderOptions extends HostOptions, ManagersServiceOptions {
  readonly exchange: KeyExchange;
  readonly clusterId: string;
  readonly refusals: ManagerPort['refusals'];
}

/** Everything that only the leading manager runs: the loops, and the services for nodes. */
export interface Leader extends LeaderServices {
  readonly control: Control;
}

/** @throws Error if a part does not start. Nothing is left running then. */
export async function startLeader(options: LeaderOptions): Promise<Leader> {
  const { replication, own, logger, localRoutes, nodeVolumes } = options;
  const { store } = replication;
  upgradeSwarm(store, logger, options.hostBeganWithWait ?? false);
  await using parts = new AsyncDisposableStack();
  const context = { store, clock: systemClock, logger };
  const recorder = parts.use(new Recorder(context));
  parts.use(new ManagerStatuses(options));
  // Started before any node can report the end of a task.
  const quarantine = parts.use(new Quarantine(store, systemClock));
  const dataPath = new DataPathChanger(context);
  const restoreWait = parts.use(new RestoreWait(context));
  const orders = parts.use(new ImageOrders(systemClock));
  const successors = new Successors(systemClock, orders, quarantine);
  const services = parts.use(
    startLeaderServices({
      ...options,
      ...context,
      nodeId: own.nodeId,
      managers: managersService(options),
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
  const running = parts.move();
  return { ...services, control, [Symbol.asyncDispose]: () => running.disposeAsync() };
}
