import { clone, create, equals } from '@bufbuild/protobuf';
import { everyTick, type Logger, SkeinError } from '../../../../base/index.ts';
import { NodeSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import {
  type ManagerStatus,
  ManagerStatus_Reachability,
  ManagerStatusSchema,
} from '../../../../base/swarmkit/gen/types_pb.js';
import type { Replication } from '../../../replication/index.ts';
import type { Store } from '../../../store/index.ts';
import { hostOf } from '../../port/peer.ts';
import type { Peers } from './peers.ts';

/** How often a new address of a manager is looked for. */
const pollMs = 1_000;

export interface ManagerStatusesOptions {
  readonly replication: Replication;
  readonly peers: Peers;
  /** This manager. */
  readonly own: { readonly nodeId: string; readonly address: string };
  readonly logger: Logger;
}

/**
 * Records in the store who leads, which managers are reachable, and where. `node ls`, `docker info` and the nodes' sessions
 * read it there. Runs on the leader.
 */
export class ManagerStatuses implements Disposable {
  readonly #options: ManagerStatusesOptions;
  readonly #store: Store;
  readonly #unwatch: () => void;
  readonly #timer: Disposable;

  /** Writes the statuses before it returns. @throws Error if this manager's node is not in the store. */
  constructor(options: ManagerStatusesOptions) {
    this.#options = options;
    this.#store = options.replication.store;
    if (!this.#store.view((tx) => tx.get('node', options.own.nodeId)))
      throw new Error(`this manager's node ${options.own.nodeId} is not in the store`);
    this.#record();
    this.#unwatch = options.replication.watch(() => this.#tryToRecord());
    this.#timer = everyTick(pollMs, () => this.#tryToRecord());
  }

  [Symbol.dispose](): void {
    this.#timer[Symbol.dispose]();
    this.#unwatch();
  }

  #tryToRecord(): void {
    try {
      this.#record();
    } catch (error) {
      // It stops leading right now.
      if (error instanceof SkeinError && error.code === 'Unavailable') return;
      this.#options.logger.error({ err: error }, 'failed to record the status of the managers');
    }
  }

  #record(): void {
    const wanted = this.#wanted();
    const nodes = this.#store.view((tx) => tx.list('node'));
    const stale = nodes.filter(({ id, managerStatus }) => !sameStatus(managerStatus, wanted.get(id)));
    if (stale.length === 0) return;
    this.#store.update((tx) => {
      for (const stored of stale) {
        const status = wanted.get(stored.id);
        const node = clone(NodeSchema, stored);
        if (status === undefined) delete node.managerStatus;
        else node.managerStatus = status;
        // A manager with a new address may have opened its session before the others learned that address.
        const hasMoved = stored.managerStatus?.addr && status?.addr && status.addr !== stored.managerStatus.addr;
        if (hasMoved && node.status) node.status.addr = hostOf(status.addr);
        tx.update('node', node);
      }
    });
  }

  #wanted(): Map<string, ManagerStatus> {
    const { replication, peers, own } = this.#options;
    const statuses = replication.members().map(({ nodeId, reachable }): [string, ManagerStatus] => {
      const isOwn = nodeId === own.nodeId;
      const status = create(ManagerStatusSchema, {
        addr: isOwn ? own.address : (peers.addressOf(nodeId) ?? ''),
        leader: isOwn,
        reachability:
          isOwn || reachable ? ManagerStatus_Reachability.REACHABLE : ManagerStatus_Reachability.UNREACHABLE,
      });
      return [nodeId, status];
    });
    return new Map(statuses);
  }
}

function sameStatus(a: ManagerStatus | undefined, b: ManagerStatus | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return equals(ManagerStatusSchema, a, b);
}
