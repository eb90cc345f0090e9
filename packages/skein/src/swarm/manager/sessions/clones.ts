/**
 * A copy of a server's disk has the certificate of its node. Only one of the two hosts may have the node's session, or both
 * would run its tasks. The stored description says which host that is, so a new leader knows it too.
 */
import { isDeepStrictEqual } from 'node:util';
import { type Clock, errorText, type Logger, RpcError, type Timer } from '../../../base/index.ts';
import { clonedId, contestedId } from '../../../base/swarmkit/clone.ts';
import type { SessionRequest } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import type { Store } from '../../store/types.ts';

/** A refused host asks again within 8 s. One that is silent for this long has gone. */
const silenceMs = 30_000;
/** A heartbeat that arrives sooner after the newcomer may have been under way since before a restart. */
const inFlightMs = 1_000;
/** For each node. Further ones are refused without being named. */
const maximumNewcomers = 8;

interface Newcomer {
  since: number;
  /** The node's own host has shown that it runs at the same time. */
  isClone: boolean;
  /** It has said so itself. */
  isMarked: boolean;
  expiry?: Timer;
}

export interface Arrival {
  readonly request: Pick<SessionRequest, 'description' | 'isClone'>;
  /** Where the call comes from. */
  readonly address: string;
  /** Whether an engine has the node's Session call open. */
  readonly isConnected: boolean;
}

export class Clones {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #ownNodeId: string;
  /** By node ID and address. BOUNDED by the nodes and `maximumNewcomers`. */
  readonly #newcomers = new Map<string, Map<string, Newcomer>>();

  constructor(options: { store: Store; clock: Clock; logger: Logger; nodeId: string }) {
    ({ store: this.#store, clock: this.#clock, logger: this.#logger, nodeId: this.#ownNodeId } = options);
    for (const { id, status } of this.#store.view((tx) => tx.list('node')))
      for (const address of status?.clones ?? []) this.#note(id, address, true);
  }

  /** @throws RpcError if another host has the node's ID. */
  admit(node: Node, arrival: Arrival): void {
    const { request, address } = arrival;
    if (!request.isClone && this.#mayHaveSession(node, arrival)) {
      this.#forget(node.id, address);
      return;
    }
    const isClone = this.#note(node.id, address, request.isClone);
    const holder = `node ${node.description?.hostname} at ${node.status?.addr}`;
    if (!isClone) throw new RpcError('Unavailable', `${contestedId}: waiting until ${holder} is down`);
    this.#publish(node.id);
    throw new RpcError('AlreadyExists', `${clonedId} of ${holder}`);
  }

  /** The host that has the node's session has sent a heartbeat. */
  heard(nodeId: string): void {
    for (const newcomer of this.#newcomers.get(nodeId)?.values() ?? [])
      newcomer.isClone ||= this.#clock.elapsed() - newcomer.since >= inFlightMs;
  }

  close(): void {
    for (const ofNode of this.#newcomers.values())
      for (const { expiry } of ofNode.values()) this.#clock.clearTimeout(expiry);
    this.#newcomers.clear();
  }

  #mayHaveSession({ id, description, status }: Node, { request, address, isConnected }: Arrival): boolean {
    const [known, given] = [description?.hostId ?? '', request.description?.hostId ?? ''];
    // dockerd does not tell its host.
    if (known === '' || known === given) return true;
    // The node was restored on other hardware.
    if (status?.state === NodeStatus_State.DOWN) return true;
    if (isConnected) return false;
    // The host has gone back to an earlier engine, has new hardware in the same place, or is the leader itself.
    return given === '' || address === status?.addr || id === this.#ownNodeId;
  }

  /** @returns whether the host is known to be a clone. */
  #note(nodeId: string, address: string, isMarked: boolean): boolean {
    const ofNode = this.#newcomers.get(nodeId) ?? new Map<string, Newcomer>();
    if (!ofNode.has(address) && ofNode.size >= maximumNewcomers) return isMarked;
    const newcomer = ofNode.get(address) ?? { since: this.#clock.elapsed(), isClone: false, isMarked };
    // The user has removed the mark, so that this host replaces the other one.
    if (newcomer.isMarked && !isMarked) Object.assign(newcomer, { since: this.#clock.elapsed(), isClone: false });
    this.#newcomers.set(nodeId, ofNode.set(address, newcomer));
    this.#clock.clearTimeout(newcomer.expiry);
    newcomer.expiry = this.#clock.setTimeout(() => this.#forget(nodeId, address), silenceMs);
    newcomer.isMarked = isMarked;
    newcomer.isClone ||= isMarked;
    return newcomer.isClone;
  }

  #forget(nodeId: string, address: string): void {
    const ofNode = this.#newcomers.get(nodeId);
    const newcomer = ofNode?.get(address);
    if (!ofNode || !newcomer) return;
    this.#clock.clearTimeout(newcomer.expiry);
    ofNode.delete(address);
    if (ofNode.size === 0) this.#newcomers.delete(nodeId);
    this.#publish(nodeId);
  }

  /** Stores the addresses for the doctor. A host that is refused does not depend on that. */
  #publish(nodeId: string): void {
    const clones = [...(this.#newcomers.get(nodeId) ?? [])].flatMap(([address, each]) => (each.isClone ? address : []));
    try {
      this.#store.update((tx) => {
        const node = tx.get('node', nodeId);
        if (!node?.status || isDeepStrictEqual(node.status.clones, clones)) return;
        tx.update('node', { ...node, status: { ...node.status, clones } });
        if (clones.length > 0) this.#logger.warn({ node: nodeId, clones }, 'other hosts have the ID of a node');
      });
    } catch (error) {
      this.#logger.warn({ node: nodeId, error: errorText(error) }, 'failed to store the clones of a node');
    }
  }
}
