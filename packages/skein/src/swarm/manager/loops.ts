/**
 * The manager's loops bring the cluster to the state that users asked for. Each watches the store and writes to it, and
 * keeps no state that it could not restore from there.
 */
import { Allocator, type LocalRoute, type Quarantine } from './addresses/index.ts';
import { upgradeProxyImage } from './control/https.ts';
import { checkNewProxy } from './control/https-labels.ts';
import type { Survey } from './data/survey.ts';
import { writerRecorder } from './data/writers/recorder.ts';
import { balanceLabels } from './goals/balance-labels.ts';
import { ClaimRecorder } from './goals/claim-recorder.ts';
import { JobClock } from './goals/cron/index.ts';
import { portKeeper, proxyKeeper, reconcileProxy } from './goals/https/index.ts';
import { Orchestrator, OrphanKeeper, replacementLog, TaskReaper } from './goals/index.ts';
import { rebalancer } from './goals/rebalance/index.ts';
import { forgottenNodesWait, taskRecall } from './goals/recall.ts';
import { RootRotation } from './members/ca/index.ts';
import { KeyManager } from './members/keymanager.ts';
import { Loop, type LoopContext } from './model/loop.ts';
import type { ImageOrders } from './replacement/image-orders.ts';
import { Spares, type Successors } from './replacement/index.ts';
import { Scheduler } from './replacement/scheduler.ts';

export type { LocalRoute } from './addresses/index.ts';

export interface ManagerLoopsOptions extends LoopContext {
  /** Recently allocated and freed values, shared with the control. */
  readonly quarantine: Quarantine;
  /** Routes of the manager's host, which automatic subnets avoid. */
  readonly localRoutes?: (() => readonly LocalRoute[]) | undefined;
  /** Without it, the managers only know the volumes that tasks have used. */
  readonly survey?: Survey | undefined;
  readonly orders: ImageOrders;
  readonly successors: Successors;
}

/** Starts all loops. @returns a disposable that stops them. */
export function startManagerLoops(options: ManagerLoopsOptions): AsyncDisposable {
  const spares = new Spares(options, options.orders);
  const tasks = [
    // First, so that a task's successor finds its claims.
    new ClaimRecorder(options, options.survey),
    taskRecall,
    forgottenNodesWait(options.clock.elapsed()),
    new Orchestrator(options, { successors: options.successors, spares }),
    proxyKeeper((tx) => {
      reconcileProxy(tx, options, checkNewProxy);
      upgradeProxyImage(tx);
    }),
    // Before the scheduler, so that a task has its redirects when it starts.
    portKeeper,
    writerRecorder,
    new Allocator(options, options.quarantine, { localRoutes: options.localRoutes }),
    new Scheduler(options, options.quarantine, options.survey),
    balanceLabels,
    new OrphanKeeper(),
    new TaskReaper(),
    replacementLog,
    new KeyManager(options),
    new RootRotation(),
    new JobClock(),
    spares,
    rebalancer,
  ];
  const loops = new AsyncDisposableStack();
  for (const task of tasks) loops.use(new Loop(options, task)).start();
  return loops;
}
