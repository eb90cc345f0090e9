import { isDeepStrictEqual } from 'node:util';
import { create, equals } from '@bufbuild/protobuf';
import { type Logger, SerialQueue } from '../../base/index.ts';
import { type SessionMessage, SessionMessageSchema } from '../../base/swarmkit/gen/dispatcher_pb.js';
import type { Node } from '../../base/swarmkit/gen/objects_pb.js';
import { type EncryptionKey, IssuanceStatus_State, NodeRole } from '../../base/swarmkit/gen/types_pb.js';
import { type CertificateRole, managerRole, type NodeIdentity, workerRole } from '../identity/index.ts';
import type { KnownManagers } from './managers.ts';
import type { Executor } from './types.ts';
import type { VxlanMark } from './vxlan-mark.ts';

export interface SessionSettingsOptions {
  readonly executor: Executor;
  readonly identity: NodeIdentity;
  readonly managers: KnownManagers;
  readonly vxlanMark: Pick<VxlanMark, 'store'>;
  readonly logger: Logger;
}

/**
 * Applies what the manager's Session messages say about this node: managers, Node object, root CA and network keys. The
 * executor is called for changes only. What it could not apply is kept for `retry`.
 */
export class SessionSettings {
  readonly #options: SessionSettingsOptions;
  #node: Node | undefined;
  #desiredRole: CertificateRole;
  #appliedManagers = '';
  #appliedNode: Node | undefined;
  #appliedPath: SessionMessage | undefined;
  #appliedKeys: readonly EncryptionKey[] = [];
  #hasMessage = false;
  /** The last message, if the executor could not apply all of it. */
  #unapplied: SessionMessage | undefined;
  /** Messages are applied one after the other. */
  readonly #queue = new SerialQueue("the session's settings");

  constructor(options: SessionSettingsOptions) {
    this.#options = options;
    this.#desiredRole = options.identity.credentials.role;
  }

  /** This node's object as a manager last sent it. */
  get node(): Node | undefined {
    return this.#node;
  }

  apply(message: SessionMessage): Promise<void> {
    return this.#queue.run(() => this.#apply(message));
  }

  /** Lets the executor continue with the settings of an earlier daemon, unless a message has come. @returns false if that fails. */
  resume(): Promise<boolean> {
    return this.#queue.run(async () => {
      try {
        if (!this.#hasMessage) await this.#options.executor.resume?.();
        return true;
      } catch (error) {
        this.#options.logger.error({ err: error }, 'could not resume the gossip; retrying');
        return false;
      }
    });
  }

  /** Applies the last message again if part of it failed. */
  retry(): Promise<void> {
    return this.#queue.run(async () => {
      if (this.#unapplied !== undefined) await this.#apply(this.#unapplied);
    });
  }

  /**
   * In dockerd's order: managers, node, root CA, keys. A part that fails does not stop the others. Only without the data
   * path, the keys have to wait: they start the gossip, which uses it.
   */
  async #apply(message: SessionMessage): Promise<void> {
    this.#hasMessage = true;
    const hasManagers = await this.#applyManagers(message);
    const hasNode = message.node === undefined || (await this.#applyNode(message.node));
    if (message.rootCa.length > 0) {
      await this.#options.identity.adoptRootCa(Buffer.from(message.rootCa).toString('latin1'));
    }
    const hasPath = await this.#applyDataPath(message);
    const hasKeys = hasPath && (await this.#applyKeys(message.networkBootstrapKeys));
    const hasChoice = await this.#attempt('choice of VXLAN', async () =>
      this.#options.vxlanMark.store(message.hasChosenVxlan),
    );
    this.#unapplied = hasManagers && hasNode && hasKeys && hasChoice ? undefined : message;
  }

  /** A new session repeats the list: a manager that has left the gossip and is back does not know where the others are. */
  async #applyManagers({ managers: peers, sessionId }: SessionMessage): Promise<boolean> {
    const { managers, executor } = this.#options;
    await managers.replace(peers);
    const wanted = JSON.stringify([sessionId, peers.map(({ peer }) => [peer?.nodeId, peer?.addr])]);
    if (wanted === this.#appliedManagers) return true;
    const isDone = await this.#attempt('managers', () => executor.setManagers(peers));
    if (isDone) this.#appliedManagers = wanted;
    return isDone;
  }

  async #applyNode(node: Node): Promise<boolean> {
    this.#node = node;
    this.#renewIfAsked(node);
    const wanted = withoutStatus(node);
    if (isDeepStrictEqual(this.#appliedNode, wanted)) return true;
    const isDone = await this.#attempt('node', () => this.#options.executor.configure(node));
    if (isDone) this.#appliedNode = wanted;
    return isDone;
  }

  /** A new role needs a new certificate, and ROTATE asks for one. */
  #renewIfAsked(node: Node): void {
    const { identity, logger } = this.#options;
    const role = node.spec?.desiredRole === NodeRole.MANAGER ? managerRole : workerRole;
    if (role !== this.#desiredRole) {
      logger.info({ role }, 'this node gets another role; renewing its certificate');
      this.#desiredRole = role;
      identity.expectRole(role);
    } else if (node.certificate?.status?.state === IssuanceStatus_State.ROTATE) {
      identity.requestRenewal();
    }
  }

  async #applyDataPath({ node, tunnel, dataPath, dataPathChange }: SessionMessage): Promise<boolean> {
    // Without `dataPath`, the port is the one that `configure` has got.
    const port = { vxlanUdpPort: node?.vxlanUdpPort };
    const wanted = create(SessionMessageSchema, { node: port, tunnel, dataPath, dataPathChange });
    if (this.#appliedPath !== undefined && equals(SessionMessageSchema, this.#appliedPath, wanted)) return true;
    const isDone = await this.#attempt('data path', () => this.#options.executor.setDataPath(wanted));
    // A part of a failed one may be in effect.
    this.#appliedPath = isDone ? wanted : undefined;
    return isDone;
  }

  /** A restored manager may give new keys the Lamport times of former ones. */
  async #applyKeys(keys: readonly EncryptionKey[]): Promise<boolean> {
    if (keys.length === 0 || isDeepStrictEqual(keys, this.#appliedKeys)) return true;
    const isDone = await this.#attempt('network keys', () => this.#options.executor.setNetworkKeys(keys));
    if (isDone) this.#appliedKeys = keys;
    return isDone;
  }

  async #attempt(what: string, action: () => Promise<void>): Promise<boolean> {
    try {
      await action();
      return true;
    } catch (error) {
      this.#options.logger.error({ err: error }, `could not apply the ${what} that the manager sent`);
      return false;
    }
  }
}

/** The executor does not need changes of status and version (swarmkit agent/agent.go: nodesEqual). */
function withoutStatus(node: Node): Node {
  return { ...node, status: undefined, meta: undefined };
}
