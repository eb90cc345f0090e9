/** How far this host is with a change of the data path. */
import { create } from '@bufbuild/protobuf';
import { normalizeAddress } from '@skein/netlink';
import { errorText, type Logger } from '../../base/index.ts';
import { type DataPathReport, DataPathReportSchema } from '../../base/swarmkit/gen/dispatcher_pb.js';
import type { DataPathChange } from '../../base/swarmkit/gen/objects_pb.js';
import { plainAddress } from '../links/index.ts';
import { DataPathProof, type ProofOptions } from './data-path-proof.ts';
import type { ClusterAddresses } from './gossip.ts';

export class DataPathProgress implements Disposable {
  /** The public key that reports offer. */
  wireguardKey: Uint8Array | undefined;
  readonly #nodeId: string;
  readonly #addresses: ClusterAddresses;
  readonly #logger: Logger;
  /** BOUNDED by the one session of this host. */
  readonly #listeners = new Set<() => void>();
  #report: DataPathReport | undefined;
  #proof: DataPathProof | undefined;

  constructor(nodeId: string, addresses: ClusterAddresses, logger: Logger) {
    this.#nodeId = nodeId;
    this.#addresses = addresses;
    this.#logger = logger;
  }

  /** For the managers. Undefined outside of a change. */
  get report(): DataPathReport | undefined {
    return this.#report;
  }

  /** Calls `listener` for each new report. @returns a function that ends the calls. */
  onReport(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** This host has finished the phase, or has failed in it. */
  tell(
    change: DataPathChange | undefined,
    outcome: { error?: unknown; unreached?: Record<string, string> } = {},
  ): void {
    const [vtep, advertiseAddr] = [this.#addresses.dataPath, this.#addresses.advertise].map(plainAddress);
    this.#report =
      change &&
      create(DataPathReportSchema, {
        changeId: change.id,
        phase: change.phase,
        end: {
          nodeId: this.#nodeId,
          vtep: normalizeAddress(vtep ?? ''),
          advertiseAddr,
          wireguardKey: this.wireguardKey,
        },
        error: outcome.error === undefined ? '' : errorText(outcome.error),
        unreached: outcome.unreached,
      });
    if (change) for (const listener of this.#listeners) listener();
  }

  /** Tests the path in the background, and then reports. @throws SkeinError FailedPrecondition if this host cannot have it. */
  async prove(options: ProofOptions): Promise<void> {
    const proof = await DataPathProof.open(options);
    this.#proof = proof;
    void proof
      .run()
      .then(
        (unreached) => ({ unreached }),
        (error: unknown) => ({ error }),
      )
      .then((outcome) => {
        if (this.#proof !== proof) return;
        this.#logger.info({ ...outcome, port: options.path.port }, 'the probes of the new data path have ended');
        this.tell(options.plan.change, outcome);
      });
  }

  endProof(): void {
    using _proof = this.#proof;
    this.#proof = undefined;
  }

  [Symbol.dispose](): void {
    this.#report = undefined;
    this.endProof();
  }
}
