import { create } from '@bufbuild/protobuf';
import type { ServiceImpl } from '@connectrpc/connect';
import { newObjectId, RpcError, rpcInvalid, SkeinError, Wakeup } from '../../../../base/index.ts';
import type {
  CA,
  IssueNodeCertificateRequest,
  NodeCA,
  NodeCertificateStatusResponse,
} from '../../../../base/swarmkit/gen/ca_pb.js';
import { type Cluster, type Node, NodeSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Membership } from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  CertificateSchema,
  IssuanceStatus_State,
  IssuanceStatusSchema,
  NodeRole,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { managerRole, sameToken } from '../../../identity/index.ts';
import type { Store } from '../../../store/types.ts';
import { callerKey } from '../../port/peer.ts';
import { runningChange } from '../data-path/index.ts';
import { checkJoinMetadata } from '../group/requirements.ts';
import { nodeWithKey, refuseExposure, wireguardOffer } from '../wireguard.ts';
import { replaceNode } from './signer.ts';

/** NodeCertificateStatus answers once the certificate is in one of these states. */
const settledStates = [IssuanceStatus_State.ISSUED, IssuanceStatus_State.FAILED, IssuanceStatus_State.ROTATE];
/** Attempts to find an unused ID. More collisions mean that the random source is broken. */
const idAttempts = 3;
const joinLater =
  'the swarm is changing its data path: join when "skein swarm update" has finished. Run it again on a manager to see what it waits for';

/** @returns the CA service, which only reads. @param current resolves when the store is as new as it can be. */
export function caService(
  store: Store,
  clusterId: string,
  current: (signal: AbortSignal) => Promise<void>,
): ServiceImpl<typeof CA> {
  return {
    getRootCACertificate: async (_request, { signal }) => {
      await current(signal);
      const { rootCa, wireguard, vxlanUdpPort } = clusterOf(store, clusterId);
      return { certificate: rootCa?.caCert ?? new Uint8Array(), wireguard, vxlanUdpPort };
    },
    getUnlockKey: async (_request, { signal }) => {
      await current(signal);
      const cluster = clusterOf(store, clusterId);
      // swarmkit stores the unlock key under the managers' role (ca/server.go).
      const key = cluster.unlockKeys.find(({ subsystem }) => subsystem === managerRole);
      return { unlockKey: key?.key ?? new Uint8Array(), version: cluster.meta?.version };
    },
  };
}

function clusterOf(store: Store, clusterId: string): Cluster {
  const cluster = store.view((transaction) => transaction.get('cluster', clusterId));
  if (cluster === undefined) throw new RpcError('Unavailable', `cluster ${clusterId} is not in the store yet`);
  return cluster;
}

/**
 * The NodeCA service. It writes requests to the store, and `CertificateSigner` signs them.
 * @param stopping aborts when the manager stops, and ends waiting calls.
 */
export class CertificateService {
  readonly #store: Store;
  readonly #clusterId: string;
  readonly #stopping: AbortSignal;

  constructor(store: Store, clusterId: string, stopping: AbortSignal) {
    this.#store = store;
    this.#clusterId = clusterId;
    this.#stopping = stopping;
  }

  /** @returns the NodeCA service. */
  nodeCa(): ServiceImpl<typeof NodeCA> {
    return {
      issueNodeCertificate: (request, { values, requestHeader }) => {
        this.#checkRunning();
        if (request.csr.length === 0) throw rpcInvalid('InvalidArgument');
        const caller = values.get(callerKey);
        const nodeId =
          caller === undefined ? this.#join(request, requestHeader) : this.#renew(caller.nodeId, request.csr);
        return { nodeId, nodeMembership: NodeSpec_Membership.ACCEPTED };
      },
      nodeCertificateStatus: ({ nodeId }, { signal }) => this.#awaitSettled(nodeId, signal),
    };
  }

  #join(request: IssueNodeCertificateRequest, metadata: Headers): string {
    const cluster = clusterOf(this.#store, this.#clusterId);
    const tokens = cluster.rootCa?.joinTokens;
    const role = sameToken(request.token, tokens?.manager ?? '')
      ? NodeRole.MANAGER
      : sameToken(request.token, tokens?.worker ?? '')
        ? NodeRole.WORKER
        : undefined;
    if (role === undefined) {
      throw rpcInvalid('A valid join token is necessary to join this cluster');
    }
    // Checked before a Node object exists, because nothing would remove it.
    if (this.#store.view(runningChange)) throw new SkeinError('FailedPrecondition', joinLater);
    const nodes = this.#store.view((tx) => tx.list('node'));
    if (role === NodeRole.MANAGER) checkJoinMetadata(metadata, nodes);
    refuseExposure(cluster, nodes, metadata);
    const tunnel = cluster.wireguard ? wireguardOffer(metadata) : undefined;
    return this.#store.update((transaction) => {
      const known = tunnel && nodeWithKey(transaction, tunnel.publicKey);
      // A node repeats its request if the answer was lost.
      if (known?.certificate && Buffer.compare(known.certificate.csr, request.csr) === 0) return known.id;
      if (known) throw rpcInvalid(`node ${known.id} already has this WireGuard key`);
      const nodeId = freeNodeId((id) => transaction.get('node', id) !== undefined);
      const node = create(NodeSchema, {
        id: nodeId,
        role,
        certificate: { csr: request.csr, cn: nodeId, role, status: { state: IssuanceStatus_State.PENDING } },
        spec: { desiredRole: role, membership: NodeSpec_Membership.ACCEPTED, availability: request.availability },
        vxlanUdpPort: cluster.vxlanUdpPort,
        ...(tunnel && { wireguardKey: tunnel.publicKey, wireguardAddr: tunnel.address }),
      });
      transaction.create('node', node);
      return nodeId;
    });
  }

  #renew(nodeId: string, csr: Uint8Array): string {
    this.#store.update((transaction) => {
      const node = transaction.get('node', nodeId);
      if (node === undefined) {
        throw new RpcError('NotFound', `node ${nodeId} not found when attempting to renew certificate`);
      }
      const status = create(IssuanceStatusSchema, { state: IssuanceStatus_State.RENEW });
      // The signer needs the dates of the former certificate.
      const former = node.certificate?.certificate ?? new Uint8Array();
      const certificate = create(CertificateSchema, { csr, cn: nodeId, role: node.role, status, certificate: former });
      replaceNode(transaction, node, { certificate });
    });
    return nodeId;
  }

  async #awaitSettled(nodeId: string, signal: AbortSignal): Promise<NodeCertificateStatusResponse | object> {
    const wakeup = new Wakeup();
    const unwatch = this.#store.watch((events) => {
      if (events.some(({ table, object }) => table === 'node' && object.id === nodeId)) wakeup.notify();
    });
    try {
      const ended = AbortSignal.any([signal, this.#stopping]);
      do {
        this.#checkRunning();
        const certificate = this.#node(nodeId).certificate;
        const status = certificate?.status;
        if (status !== undefined && settledStates.includes(status.state)) return { status, certificate };
      } while (await wakeup.next(ended));
      this.#checkRunning();
      throw new RpcError('Canceled', 'context canceled');
    } finally {
      unwatch();
    }
  }

  #node(nodeId: string): Node {
    const node = this.#store.view((transaction) => transaction.get('node', nodeId));
    if (node === undefined) throw new RpcError('NotFound', 'NotFound');
    return node;
  }

  #checkRunning(): void {
    if (this.#stopping.aborted) throw new RpcError('Aborted', 'CA signer is stopped');
  }
}

function freeNodeId(isTaken: (id: string) => boolean): string {
  for (let attempt = 0; attempt < idAttempts; attempt++) {
    const id = newObjectId();
    if (!isTaken(id)) return id;
  }
  throw new RpcError('Internal', 'no free node ID');
}
