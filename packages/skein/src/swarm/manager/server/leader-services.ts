import type { ServiceImpl } from '@connectrpc/connect';
import type { Clock, Logger } from '../../../base/index.ts';
import { NodeCA } from '../../../base/swarmkit/gen/ca_pb.js';
import { Dispatcher as DispatcherService } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import { LogBroker as LogBrokerService } from '../../../base/swarmkit/gen/logbroker_pb.js';
import { Managers } from '../../../base/swarmkit/gen/managers_pb.js';
import { ResourceAllocator } from '../../../base/swarmkit/gen/resource_pb.js';
import type { Store } from '../../store/index.ts';
import type { Quarantine } from '../allocator/index.ts';
import { CertificateService, CertificateSigner } from '../ca/index.ts';
import type { DataPathChanger } from '../data-path/index.ts';
import { Dispatcher } from '../dispatcher/index.ts';
import type { ImageOrders } from '../image-orders.ts';
import { LogBroker } from '../logbroker/index.ts';
import type { RestoreWait } from '../restore-wait.ts';
import type { ClusterLogs, HostWitness } from '../types.ts';
import { authorization } from './authorization.ts';
import { errorMapping } from './errors.ts';
import { GrpcCalls } from './grpc-calls.ts';
import type { RefusalLog } from './refusal-log.ts';
import { resourceAllocator } from './resource-allocator.ts';
import { settledAnswers } from './settled.ts';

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
