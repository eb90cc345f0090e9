import { clone, create } from '@bufbuild/protobuf';
import { type Clock, errorText, type Logger, Wakeup } from '../../../../base/index.ts';
import { type Node, NodeSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Membership } from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  CertificateSchema,
  IssuanceStatus_State,
  IssuanceStatusSchema,
  NodeRole,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { managerRole, replacementSeconds, signNodeCertificate, workerRole } from '../../../identity/index.ts';
import type { Store, WriteTransaction } from '../../../store/types.ts';
import { issuerOf } from './authority.ts';
import { issuedDates } from './issued.ts';

export interface SignerOptions {
  readonly store: Store;
  readonly clusterId: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Signs the certificate requests in the store, one after the other: RENEW, and PENDING of accepted nodes. It checks all
 * nodes after each change, so a crash loses nothing. ROTATE is ignored, because it asks the node for a new request
 * (swarmkit ca/server.go: evaluateAndSignNodeCert).
 */
export class CertificateSigner {
  readonly #options: SignerOptions;
  readonly #closing = new AbortController();
  readonly #wakeup = new Wakeup();
  readonly #unwatch: () => void;
  readonly #running: Promise<void>;

  constructor(options: SignerOptions) {
    this.#options = options;
    this.#unwatch = options.store.watch((events) => {
      if (events.some(({ table, action }) => action !== 'delete' && (table === 'node' || table === 'cluster'))) {
        this.#wakeup.notify();
      }
    });
    this.#wakeup.notify();
    this.#running = this.#run();
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#unwatch();
    await this.#running;
  }

  async #run(): Promise<void> {
    while (await this.#wakeup.next(this.#closing.signal)) {
      const waiting = this.#options.store.view((transaction) => transaction.list('node').filter(needsSigning));
      for (const node of waiting) {
        if (this.#closing.signal.aborted) return;
        await this.#sign(node).catch((error: unknown) => {
          this.#options.logger.error({ err: error, node: node.id }, 'failed to sign certificate');
        });
      }
    }
  }

  async #sign(node: Node): Promise<void> {
    const { store, clusterId, clock } = this.#options;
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
      this.#record(node, issued, Buffer.from(certificate, 'latin1'));
    } catch (error) {
      this.#record(node, { state: IssuanceStatus_State.FAILED, err: errorText(error) }, new Uint8Array());
    }
  }

  /** Stores the result, unless the node has left or sent a new request in the meantime. */
  #record(signed: Node, status: { state: IssuanceStatus_State; err: string }, certificate: Uint8Array): void {
    this.#options.store.update((transaction) => {
      const node = transaction.get('node', signed.id);
      const current = node?.certificate;
      if (node === undefined || current === undefined || !needsSigning(node) || node.role !== signed.role) return;
      if (!Buffer.from(current.csr).equals(signed.certificate?.csr ?? new Uint8Array())) return;
      const next = clone(CertificateSchema, current);
      next.status = create(IssuanceStatusSchema, status);
      next.certificate = certificate;
      next.role = node.role;
      replaceNode(transaction, node, { certificate: next });
    });
  }
}

/** Updates some fields of a stored node. */
export function replaceNode(transaction: WriteTransaction, node: Node, changes: Partial<Node>): void {
  transaction.update('node', Object.assign(clone(NodeSchema, node), changes));
}

function needsSigning(node: Node): boolean {
  const state = node.certificate?.status?.state;
  if (state === IssuanceStatus_State.RENEW) return true;
  return state === IssuanceStatus_State.PENDING && node.spec?.membership === NodeSpec_Membership.ACCEPTED;
}
