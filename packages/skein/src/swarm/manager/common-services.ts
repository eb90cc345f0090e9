import type { Logger } from '../../base/index.ts';
import { CA } from '../../base/swarmkit/gen/ca_pb.js';
import { Health } from '../../base/swarmkit/gen/health_pb.js';
import type { Store } from '../store/index.ts';
import { caService } from './members/ca/index.ts';
import { authorization } from './port/authorization.ts';
import { errorMapping } from './port/errors.ts';
import { type CallHandler, GrpcCalls, type GrpcCallsOptions } from './port/grpc-calls.ts';
import { healthService } from './port/health.ts';
import type { RefusalLog } from './port/refusal-log.ts';
import { settledAnswers } from './port/settled.ts';

/** For services with short requests, like a certificate request or the name of a network. */
export const small = { readMaxBytes: 64 * 1024 } as const;
const answeredHere: readonly string[] = [CA.typeName, Health.typeName];

interface GuardOptions {
  readonly store: Store;
  readonly clusterId: string;
  readonly logger: Logger;
  readonly refusals: RefusalLog;
}

interface CommonServicesOptions extends GuardOptions {
  readonly leader: CallHandler;
  /** Resolves when the store is as new as it can be. Default: it always is. */
  readonly current?: (signal: AbortSignal) => Promise<void>;
}

/** @returns a handler that authorizes each call, and answers only with what is safe in the store. */
export function guardedCalls(options: GuardOptions, routes: GrpcCallsOptions['routes']): CallHandler {
  const { store, clusterId, logger, refusals } = options;
  const interceptors = [errorMapping(logger, refusals), settledAnswers(store), authorization(store, clusterId)];
  return new GrpcCalls({ logger, interceptors, routes });
}

/** @returns a handler that answers what every manager can answer, CA and Health, and leaves other calls to `leader`. */
export function commonServices(options: CommonServicesOptions): CallHandler {
  const { store, clusterId, leader, current = () => Promise.resolve() } = options;
  const calls = guardedCalls(options, (router) =>
    router.service(CA, caService(store, clusterId, current), small).service(Health, healthService(), small),
  );
  return {
    serve: (stream, headers, caller) => {
      const service = headers[':path']?.split('/')[1] ?? '';
      return (answeredHere.includes(service) ? calls : leader).serve(stream, headers, caller);
    },
  };
}
