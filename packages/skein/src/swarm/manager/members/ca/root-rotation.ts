import { clone, create } from '@bufbuild/protobuf';
import { type Cluster, ClusterSchema, type Node } from '../../../../base/swarmkit/gen/objects_pb.js';
import {
  CertificateSchema,
  IssuanceStatus_State,
  IssuanceStatusSchema,
  RootCASchema,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { clusterRootCa, issuerInfo } from '../../../identity/index.ts';
import type { StoreEvent } from '../../../store/index.ts';
import type { LoopContext, LoopTask } from '../../model/loop.ts';

/** At most this many nodes are asked for a new certificate at a time (swarmkit ca/reconciler.go). */
const batch = { nodes: 30, pauseMs: 3_000 } as const;
/** A node that still reports its former certificate after this time is asked again. */
const askAgainMs = 30_000;
const { PENDING, RENEW, ROTATE } = IssuanceStatus_State;
const busyStates: readonly (IssuanceStatus_State | undefined)[] = [PENDING, RENEW, ROTATE];

/**
 * Completes a root rotation: asks all nodes for new certificates, and makes the new root the cluster's when each node
 * reports one. A node that is down delays the end until it is back or removed, because it trusts only the old root.
 */
export class RootRotation implements LoopTask {
  readonly name = 'root rotation';
  /** When each node was asked during `#rotation`. BOUNDED by the nodes. */
  readonly #asked = new Map<string, number>();
  /** The cross-signed root, which is new for each rotation. One rotation can follow another between two runs. */
  #rotation = '';

  notice(events: readonly StoreEvent[]): boolean {
    return events.some(({ table }) => table === 'cluster' || table === 'node');
  }

  run(context: LoopContext): number | undefined {
    const { store } = context;
    const cluster = store.view((tx) => tx.list('cluster').find(({ rootCa }) => rootCa?.rootRotation));
    const rotation = latin1(cluster?.rootCa?.rootRotation?.crossSignedCaCert);
    if (rotation !== this.#rotation) this.#asked.clear();
    this.#rotation = rotation;
    if (!cluster) return undefined;
    const nodes = store.view((tx) => tx.list('node'));
    const former = nodesToConvert(cluster, nodes);
    if (former.length === 0) return finish(context, cluster);
    return hasNodeWithEarlierRoot(cluster, nodes) ? undefined : this.#ask(context, former);
  }

  /** @returns when to ask the next nodes. */
  #ask({ store, clock }: LoopContext, nodes: readonly Node[]): number {
    const now = clock.elapsed();
    const due = nodes
      .filter(({ id }) => now - (this.#asked.get(id) ?? -Infinity) >= askAgainMs)
      .filter(({ certificate }) => !busyStates.includes(certificate?.status?.state))
      .slice(0, batch.nodes);
    if (due.length > 0)
      store.update((tx) => {
        for (const node of due) {
          const certificate = clone(CertificateSchema, node.certificate ?? create(CertificateSchema));
          certificate.status = create(IssuanceStatusSchema, { state: ROTATE });
          tx.update('node', { ...node, certificate });
        }
      });
    for (const { id } of due) this.#asked.set(id, now);
    return clock.date() + batch.pauseMs;
  }
}

const latin1 = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString('latin1');

/** Such a node has missed the end of the last rotation. It would not trust a manager's certificate of this one. */
function hasNodeWithEarlierRoot({ rootCa }: Cluster, nodes: readonly Node[]): boolean {
  const textOf = (pem: Uint8Array | undefined): string => new TextDecoder().decode(pem).trim();
  const trusted = nodes.map(({ description }) => textOf(description?.tlsInfo?.trustRoot));
  return trusted.some((root) => root !== '' && root !== textOf(rootCa?.caCert));
}

function nodesToConvert({ rootCa }: Cluster, nodes: readonly Node[]): Node[] {
  const issuer = issuerInfo(latin1(rootCa?.rootRotation?.caCert));
  return nodes.filter(({ description }) => {
    const { certIssuerSubject: subject = [], certIssuerPublicKey: key = [] } = description?.tlsInfo ?? {};
    return !Buffer.from(subject).equals(issuer.subject) || !Buffer.from(key).equals(issuer.publicKey);
  });
}

function finish({ store, logger }: LoopContext, stored: Cluster): undefined {
  const { rootCa } = stored;
  if (!rootCa?.rootRotation) return;
  const { caCert, caKey } = rootCa.rootRotation;
  const cluster = clone(ClusterSchema, stored);
  cluster.rootCa = clone(RootCASchema, clusterRootCa({ certificate: latin1(caCert), key: latin1(caKey) }, stored.fips));
  cluster.rootCa.lastForcedRotation = rootCa.lastForcedRotation;
  store.update((tx) => tx.update('cluster', cluster));
  logger.info({ root: cluster.rootCa.caCertHash }, 'the root CA was rotated');
}
