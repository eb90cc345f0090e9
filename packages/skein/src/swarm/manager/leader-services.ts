import type { ServiceImpl } from '@connectrpc/connect';
import type { Clock, Logger } from '../../base/index.ts';
import { NodeCA } from '../../base/swarmkit/gen/ca_pb.js';
import { Dispatcher as DispatcherService } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { LogBroker as LogBrokerService } from '../../base/swarmkit/gen/logbroker_pb.js';
import { Managers } from '../../base/swarmkit/gen/managers_pb.js';
import { ResourceAllocator } from '../../base/swarmkit/gen/resource_pb.js';
import type { Store } from '../store/index.ts';
import type { Quarantine } from './addresses/index.ts';
import type { RestoreWait } from './addresses/restore-wait.ts';
import { CertificateService, CertificateSigner } from './members/ca/index.ts';
import type { DataPathChanger } from './members/data-path/index.ts';
import { authorization } from './port/authorization.ts';
import { errorMapping } from './port/errors.ts';
import { GrpcCalls } from './port/grpc-calls.ts';
import type { RefusalLog } from './port/refusal-log.ts';
import { settledAnswers } from './port/settled.ts';
import type { ImageOrders } from './replacement/image-orders.ts';
import { Dispatcher } from './sessions/index.ts';
import { LogBroker } from './sessions/logs/index.ts';
import type { ClusterLogs } from './sessions/logs/types.ts';
import { resourceAllocator } from './sessions/resource-allocator.ts';
import type { HostWitness } from './sessions/witness.ts';

export interface LeaderServicesOptions {
  /**
   * Contains the Cluster object (root CA with its key, tokens, network keys) and the manager's own Node with
   * `managerStatus.addr`.
   */
  readonly store: Store;
  readonly clusterId: string;
  /** The manager's own node. */
  readonly nodeId: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly refusals: RefusalLog;
  /** This host's view of the nodes' hosts. */
  readonly witness?: HostWitness | undefined;
  readonly quarantine?: Quarantine | undefined;
  readonly dataPath?: DataPathChanger | undefined;
  readonly restoreWait?: RestoreWait | undefined;
  readonly orders?: ImageOrders | undefined;
  readonly followShutdown?: ConstructorParameters<typeof Dispatcher>[0]['followShutdown'];
  /** Without it, this manager accepts no others. */
  readonly managers?: ServiceImpl<typeof Managers> | undefined;
}

/** For services with short requests, like a certificate request or the name of a network. */
const small = { readMaxBytes: 64 * 1024 } as const;

/** The services for nodes that only the leader offers: NodeCA, Dispatcher, LogBroker, ResourceAllocator and Managers. */
export class LeaderServices implements AsyncDisposable {
  readonly calls: GrpcCalls;
  readonly logs: ClusterLogs;
  readonly #dispatcher: Dispatcher;
  readonly #signer: CertificateSigner;
  readonly #stopping = new AbortController();

  constructor({ refusals, managers, ...options }: LeaderServicesOptions) {
    const { store, clusterId, clock, logger } = options;
    const logs = new LogBroker(store, this.#stopping.signal);
    const certificates = new CertificateService(store, clusterId, this.#stopping.signal);
    const dispatcher = new Dispatcher(options);
    this.logs = logs;
    this.#dispatcher = dispatcher;
    this.#signer = new CertificateSigner({ store, clusterId, clock, logger });
    const interceptors = [errorMapping(logger, refusals), settledAnswers(store), authorization(store, clusterId)];
    this.calls = new GrpcCalls({
      logger,
      interceptors,
      routes: (router) => {
        router
          .service(NodeCA, certificates.nodeCa(), small)
          .service(DispatcherService, dispatcher.service())
          .service(LogBrokerService, logs.service())
          .service(ResourceAllocator, resourceAllocator(store, clock, options.quarantine), small);
        if (managers !== undefined) router.service(Managers, managers, small);
      },
    });
  }

  /** Ends the nodes' sessions. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#dispatcher.close();
    this.#stopping.abort();
    await this.#signer.close();
  }
}
