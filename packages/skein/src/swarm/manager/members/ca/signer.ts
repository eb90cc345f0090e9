import { create } from '@bufbuild/protobuf';
import { errorText } from '../../../../base/index.ts';
import type { Node } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Membership } from '../../../../base/swarmkit/gen/specs_pb.js';
import { IssuanceStatus_State, IssuanceStatusSchema, NodeRole } from '../../../../base/swarmkit/gen/types_pb.js';
import { managerRole, replacementSeconds, signNodeCertificate, workerRole } from '../../../identity/index.ts';
import type { Store, StoreEvent } from '../../../store/types.ts';
import type { LoopContext } from '../../model/loop.ts';
import { Worker } from '../../model/worker.ts';
import { issuerOf } from './authority.ts';
import { issuedDates } from './issued.ts';

export interface SignerOptions extends LoopContext {
  readonly clusterId: string;
}

/**
 * Signs the certificate requests in the store, one after the other: RENEW, and PENDING of accepted nodes. It checks all
 * nodes after each change, so a crash loses nothing. ROTATE is ignored, because it asks the node for a new request
 * (swarmkit ca/server.go: evaluateAndSignNodeCert).
 */
export function startSigner(options: SignerOptions): AsyncDisposable {
  const { store, logger } = options;
  const isRelevant = ({ table, action }: StoreEvent) =>
    action !== 'delete' && (table === 'node' || table === 'cluster');
  return new Worker(store, isRelevant, async (signal) => {
    for (const node of store.view((transaction) => transaction.list('node').filter(needsSigning))) {
      if (signal.aborted) return;
      await sign(options, node).catch((err: unknown) =>
        logger.error({ err, node: node.id }, 'failed to sign certificate'),
      );
    }
  });
}

async function sign({ store, clusterId, clock }: SignerOptions, node: Node): Promise<void> {
  const issuer = issuerOf(store.view((transaction) => transaction.get('cluster', clusterId)));
  const request = node.certificate;
  if (issuer === undefined || request === undefined) return;
  const role = node.role === NodeRole.MANAGER ? managerRole : workerRole;
  const subject = { organization: clusterId, role, nodeId: node.id } as const;
  const issued = { state: IssuanceStatus_State.ISSUED, err: '' };
  try {
    const [former, now] = [issuedDates(node), clock.date()];
    const seconds = former ? replacementSeconds(former, issuer.seconds, now) : issuer.seconds;
    const certificate = await signNodeCertificate(issuer.authority, request.csr, subject, seconds, now);
    record(store, node, issued, Buffer.from(certificate, 'latin1'));
  } catch (error) {
    record(store, node, { state: IssuanceStatus_State.FAILED, err: errorText(error) }, new Uint8Array());
  }
}

/** Stores the result, unless the node has left or sent a new request in the meantime. */
function record(
  store: Store,
  signed: Node,
  status: { state: IssuanceStatus_State; err: string },
  certificate: Uint8Array,
): void {
  store.update((transaction) => {
    const node = transaction.get('node', signed.id);
    const current = node?.certificate;
    if (node === undefined || current === undefined || !needsSigning(node) || node.role !== signed.role) return;
    if (!Buffer.from(current.csr).equals(signed.certificate?.csr ?? new Uint8Array())) return;
    const next = { ...current, status: create(IssuanceStatusSchema, status), certificate, role: node.role };
    transaction.update('node', { ...node, certificate: next });
  });
}

function needsSigning(node: Node): boolean {
  const state = node.certificate?.status?.state;
  if (state === IssuanceStatus_State.RENEW) return true;
  return state === IssuanceStatus_State.PENDING && node.spec?.membership === NodeSpec_Membership.ACCEPTED;
}
