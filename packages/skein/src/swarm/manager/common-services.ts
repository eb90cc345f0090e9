import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { Logger } from '../../base/index.ts';
import { CA } from '../../base/swarmkit/gen/ca_pb.js';
import { Health } from '../../base/swarmkit/gen/health_pb.js';
import type { Store } from '../store/index.ts';
import { caService } from './members/ca/index.ts';
import { authorization } from './port/authorization.ts';
import { errorMapping } from './port/errors.ts';
import { type Caller, type CallHandler, GrpcCalls } from './port/grpc-calls.ts';
import { healthService } from './port/health.ts';
import type { RefusalLog } from './port/refusal-log.ts';
import { settledAnswers } from './port/settled.ts';

const small = { readMaxBytes: 64 * 1024 } as const;
const answeredHere: readonly string[] = [CA.typeName, Health.typeName];

/**
 * @returns a handler that answers what every manager can answer, CA and Health, and leaves other calls to `leader`.
 */
export function commonServices(options: {
  readonly store: Store;
  readonly clusterId: string;
  readonly logger: Logger;
  readonly refusals: RefusalLog;
  readonly leader: CallHandler;
  /** Resolves when the store is as new as it can be. Default: it always is. */
  readonly current?: (signal: AbortSignal) => Promise<void>;
}): CallHandler {
  const { store, clusterId, logger, refusals, leader, current = () => Promise.resolve() } = options;
  const calls = new GrpcCalls({
    logger,
    interceptors: [errorMapping(logger, refusals), settledAnswers(store), authorization(store, clusterId)],
    routes: (router) =>
      router.service(CA, caService(store, clusterId, current), small).service(Health, healthService(), small),
  });
  return {
    serve: (stream: ServerHttp2Stream, headers: IncomingHttpHeaders, caller: Caller) => {
      const service = headers[':path']?.split('/')[1] ?? '';
      return (answeredHere.includes(service) ? calls : leader).serve(stream, headers, caller);
    },
  };
}
