import type { ServiceImpl } from '@connectrpc/connect';
import { NodeCA } from '../../base/swarmkit/gen/ca_pb.js';
import { Dispatcher as DispatcherService } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { LogBroker as LogBrokerService } from '../../base/swarmkit/gen/logbroker_pb.js';
import { Managers } from '../../base/swarmkit/gen/managers_pb.js';
import { ResourceAllocator } from '../../base/swarmkit/gen/resource_pb.js';
import type { Quarantine } from './addresses/index.ts';
import { guardedCalls, small } from './common-services.ts';
import { nodeCaService, startSigner } from './members/ca/index.ts';
import type { CallHandler } from './port/grpc-calls.ts';
import type { RefusalLog } from './port/refusal-log.ts';
import { Dispatcher, type DispatcherOptions } from './sessions/index.ts';
import { LogBroker } from './sessions/logs/index.ts';
import type { ClusterLogs } from './sessions/logs/types.ts';
import { resourceAllocator } from './sessions/resource-allocator.ts';

/** The store contains the Cluster object (root CA with its key, tokens, network keys) and the manager's own Node. */
export interface LeaderServicesOptions extends DispatcherOptions {
  readonly refusals: RefusalLog;
  readonly quarantine?: Quarantine | undefined;
  /** Without it, this manager accepts no others. */
  readonly managers?: ServiceImpl<typeof Managers> | undefined;
}

/** Disposing them ends the nodes' sessions. */
export interface LeaderServices extends AsyncDisposable {
  readonly calls: CallHandler;
  readonly logs: ClusterLogs;
}

/** Starts the services for nodes that only the leader offers: NodeCA, Dispatcher, LogBroker, ResourceAllocator and Managers. */
export function startLeaderServices(options: LeaderServicesOptions): LeaderServices {
  const { store, clusterId, clock, quarantine, managers } = options;
  const stopping = new AbortController();
  const logs = new LogBroker(store, stopping.signal);
  const dispatcher = new Dispatcher(options);
  const signer = startSigner(options);
  const calls = guardedCalls(options, (router) => {
    router
      .service(NodeCA, nodeCaService(store, clusterId, stopping.signal), small)
      .service(DispatcherService, dispatcher.service())
      .service(LogBrokerService, logs.service())
      .service(ResourceAllocator, resourceAllocator(store, clock, quarantine), small);
    if (managers !== undefined) router.service(Managers, managers, small);
  });
  const close = async (): Promise<void> => {
    dispatcher.close();
    stopping.abort();
    await signer[Symbol.asyncDispose]();
  };
  return { calls, logs, [Symbol.asyncDispose]: close };
}
