import { create } from '@bufbuild/protobuf';
import type { ServiceImpl } from '@connectrpc/connect';
import { newObjectId, RpcError, rpcInvalid, SkeinError, Wakeup } from '../../../../base/index.ts';
import type {
  CA,
  IssueNodeCertificateRequest,
  NodeCA,
  NodeCertificateStatusResponse,
} from '../../../../base/swarmkit/gen/ca_pb.js';
import { type Cluster, NodeSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Membership } from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  CertificateSchema,
  IssuanceStatus_State,
  IssuanceStatusSchema,
  NodeRole,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { sameToken } from '../../../identity/index.ts';
import type { Store } from '../../../store/types.ts';
import { callerKey } from '../../port/peer.ts';
import { runningChange } from '../data-path/index.ts';
import { checkJoinMetadata } from '../group/requirements.ts';
import { unlockKeyOf } from '../unlock-key.ts';
import { nodeWithKey, refuseExposure, wireguardOffer } from '../wireguard.ts';

/** NodeCertificateStatus answers once the certificate is in one of these states. */
const settledStates = [IssuanceStatus_State.ISSUED, IssuanceStatus_State.FAILED, IssuanceStatus_State.ROTATE];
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
      return { unlockKey: unlockKeyOf(cluster)?.key ?? new Uint8Array(), version: cluster.meta?.version };
    },
  };
}

function clusterOf(store: Store, clusterId: string): Cluster {
  const cluster = store.view((transaction) => transaction.get('cluster', clusterId));
  if (cluster === undefined) throw new RpcError('Unavailable', `cluster ${clusterId} is not in the store yet`);
  return cluster;
}

/**
 * The NodeCA service. It writes requests to the store, and `startSigner` signs them.
 * @param stopping aborts when the manager stops, and ends waiting calls.
 */
export function nodeCaService(store: Store, clusterId: string, stopping: AbortSignal): ServiceImpl<typeof NodeCA> {
  return {
    issueNodeCertificate: (request, { values, requestHeader }) => {
      checkRunning(stopping);
      if (request.csr.length === 0) throw rpcInvalid('InvalidArgument');
      const caller = values.get(callerKey);
      const nodeId =
        caller === undefined
          ? join(store, clusterId, request, requestHeader)
          : renew(store, caller.nodeId, request.csr);
      return { nodeId, nodeMembership: NodeSpec_Membership.ACCEPTED };
    },
    nodeCertificateStatus: ({ nodeId }, { signal }) => awaitSettled(store, nodeId, signal, stopping),
  };
}

function join(store: Store, clusterId: string, request: IssueNodeCertificateRequest, metadata: Headers): string {
  const cluster = clusterOf(store, clusterId);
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
  if (store.view(runningChange)) throw new SkeinError('FailedPrecondition', joinLater);
  const nodes = store.view((tx) => tx.list('node'));
  if (role === NodeRole.MANAGER) checkJoinMetadata(metadata, nodes);
  refuseExposure(cluster, nodes, metadata);
  const tunnel = cluster.wireguard ? wireguardOffer(metadata) : undefined;
  return store.update((transaction) => {
    const known = tunnel && nodeWithKey(transaction, tunnel.publicKey);
    // A node repeats its request if the answer was lost.
    if (known?.certificate && Buffer.compare(known.certificate.csr, request.csr) === 0) return known.id;
    if (known) throw rpcInvalid(`node ${known.id} already has this WireGuard key`);
    const nodeId = newObjectId();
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

function renew(store: Store, nodeId: string, csr: Uint8Array): string {
  store.update((transaction) => {
    const node = transaction.get('node', nodeId);
    if (node === undefined) {
      throw new RpcError('NotFound', `node ${nodeId} not found when attempting to renew certificate`);
    }
    const status = create(IssuanceStatusSchema, { state: IssuanceStatus_State.RENEW });
    // The signer needs the dates of the former certificate.
    const former = node.certificate?.certificate ?? new Uint8Array();
    const certificate = create(CertificateSchema, { csr, cn: nodeId, role: node.role, status, certificate: former });
    transaction.update('node', { ...node, certificate });
  });
  return nodeId;
}

async function awaitSettled(
  store: Store,
  nodeId: string,
  signal: AbortSignal,
  stopping: AbortSignal,
): Promise<NodeCertificateStatusResponse | object> {
  const wakeup = new Wakeup();
  const unwatch = store.watch((events) => {
    if (events.some(({ table, object }) => table === 'node' && object.id === nodeId)) wakeup.notify();
  });
  try {
    const ended = AbortSignal.any([signal, stopping]);
    do {
      checkRunning(stopping);
      const node = store.view((transaction) => transaction.get('node', nodeId));
      if (node === undefined) throw new RpcError('NotFound', 'NotFound');
      const { certificate } = node;
      const status = certificate?.status;
      if (status !== undefined && settledStates.includes(status.state)) return { status, certificate };
    } while (await wakeup.next(ended));
    checkRunning(stopping);
    throw new RpcError('Canceled', 'context canceled');
  } finally {
    unwatch();
  }
}

function checkRunning(stopping: AbortSignal): void {
  if (stopping.aborted) throw new RpcError('Aborted', 'CA signer is stopped');
}
