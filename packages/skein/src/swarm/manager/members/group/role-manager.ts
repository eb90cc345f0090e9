import { clone } from '@bufbuild/protobuf';
import { errorText, type Logger, retryMs, unlessAborted, withTimeout } from '../../../../base/index.ts';
import { type Node, NodeSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../../../../base/swarmkit/gen/types_pb.js';
import type { Replication } from '../../../replication/index.ts';
import { Worker } from '../../model/worker.ts';

/** Time limit for removing a manager. */
const removalTimeoutMs = 30_000;

/**
 * Gives nodes the role that users want them to have (swarmkit manager/role_manager.go). A promoted node gets a certificate for
 * managers and then joins by itself. A demoted one is removed from the managers first. Runs on the leader.
 */
export class RoleManager implements AsyncDisposable {
  readonly #replication: Replication;
  readonly #ownId: string;
  readonly #logger: Logger;
  readonly #worker: Worker;

  constructor(replication: Replication, ownId: string, logger: Logger) {
    this.#replication = replication;
    this.#ownId = ownId;
    this.#logger = logger;
    this.#worker = new Worker(
      replication.store,
      ({ table }) => table === 'node',
      (signal) => this.#run(signal),
    );
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#worker[Symbol.asyncDispose]();
  }

  async #run(signal: AbortSignal): Promise<void> {
    const nodes = this.#replication.store.view((tx) => tx.list('node'));
    // A demoted manager may be deleted before it could be removed. It must not count for majorities any longer.
    const deleted = this.#replication.members().filter(({ nodeId }) => nodes.every(({ id }) => id !== nodeId));
    for (const { nodeId } of deleted) await this.#attempt(nodeId, signal, () => this.#remove(nodeId, signal));
    for (const node of nodes.filter((each) => this.#needsAnotherRole(each)))
      await this.#attempt(node.id, signal, () => this.#change(node, signal));
  }

  /** Makes a change. Logs a failure and tries again later. */
  async #attempt(nodeId: string, signal: AbortSignal, change: () => Promise<void>): Promise<void> {
    if (signal.aborted) return;
    try {
      await change();
    } catch (error) {
      if (signal.aborted) return;
      this.#logger.warn({ node: nodeId, error: errorText(error) }, 'failed to change the role of a node; retrying');
      this.#worker.runAgainIn(retryMs.steady);
    }
  }

  /** Removes a manager, but not before a next leader would know why. */
  async #remove(nodeId: string, signal: AbortSignal): Promise<void> {
    await this.#replication.store.settled();
    await this.#replication.remove(nodeId, withTimeout(signal, removalTimeoutMs));
  }

  async #change({ id, spec }: Node, signal: AbortSignal): Promise<void> {
    const role = spec?.desiredRole ?? NodeRole.WORKER;
    if (role === NodeRole.WORKER && this.#isMember(id)) {
      // The next leader removes this manager. Before it leads, this role manager has to end, so it must not wait for that.
      if (id === this.#ownId) return unlessAborted(this.#replication.transfer(), signal);
      await this.#remove(id, signal);
    }
    this.#replication.store.update((tx) => {
      const stored = tx.get('node', id);
      if (stored === undefined || (stored.spec?.desiredRole ?? NodeRole.WORKER) !== role) return;
      const node = clone(NodeSchema, stored);
      node.role = role;
      if (role === NodeRole.WORKER) delete node.managerStatus;
      tx.update('node', node);
    });
    this.#logger.info({ node: id, role: NodeRole[role] }, 'the node has another role');
  }

  /** A node that is demoted while it joins becomes a member after its role has changed. */
  #needsAnotherRole({ id, role, spec }: Node): boolean {
    const desired = spec?.desiredRole ?? NodeRole.WORKER;
    return role !== desired || (desired === NodeRole.WORKER && this.#isMember(id));
  }

  #isMember(id: string): boolean {
    return this.#replication.members().some(({ nodeId }) => nodeId === id);
  }
}
