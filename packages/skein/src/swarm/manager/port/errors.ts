import { ConnectError, type Interceptor } from '@connectrpc/connect';
import { type ErrorCode, errorText, type Logger, RpcError, SkeinError } from '../../../base/index.ts';
import { connectCode } from '../../identity/index.ts';
import { peerKey } from './peer.ts';
import type { RefusalLog } from './refusal-log.ts';

/** Error codes that mean that a peer was refused. */
const refusalCodes: readonly ErrorCode[] = ['PermissionDenied', 'InvalidArgument'];

/**
 * @returns the interceptor that converts errors to gRPC's, with code and text. It logs unexpected errors, and refused
 * peers with their address.
 */
export function errorMapping(logger: Logger, refusals: RefusalLog): Interceptor {
  return (next) => async (request) => {
    const convert = (error: unknown) => {
      if (!(error instanceof SkeinError) && !(error instanceof ConnectError) && !request.signal.aborted) {
        logger.error({ err: error, method: request.url }, 'call failed');
      }
      if (error instanceof SkeinError && refusalCodes.includes(error.code)) {
        const { address, subject } = request.contextValues.get(peerKey);
        const method = new URL(request.url).pathname;
        refusals.warn({ peer: address, node: subject?.nodeId, method, reason: errorText(error) }, 'call refused');
      }
      return toConnectError(error);
    };
    try {
      const response = await next(request);
      return response.stream ? { ...response, message: mapErrors(response.message, convert) } : response;
    } catch (error) {
      throw convert(error);
    }
  };
}

function toConnectError(error: unknown): ConnectError {
  if (error instanceof ConnectError) return error;
  const text = error instanceof RpcError ? error.description : errorText(error);
  return new ConnectError(text, connectCode(error));
}

async function* mapErrors<T>(messages: AsyncIterable<T>, convert: (error: unknown) => Error): AsyncGenerator<T> {
  try {
    yield* messages;
  } catch (error) {
    throw convert(error);
  }
}
