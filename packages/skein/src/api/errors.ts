/** Maps errors to HTTP answers. */
import { type ErrorCode, SkeinError } from '../base/index.ts';

export { invalid } from '../base/index.ts';

/** moby daemon/server/httpstatus: FromError, for gRPC codes and its own error interfaces. */
const statuses: Readonly<Record<ErrorCode, number>> = {
  InvalidArgument: 400,
  FailedPrecondition: 400,
  OutOfRange: 400,
  Unauthenticated: 401,
  PermissionDenied: 403,
  NotFound: 404,
  AlreadyExists: 409,
  Conflict: 409,
  NotModified: 304,
  Unimplemented: 501,
  Unavailable: 503,
  Canceled: 500,
  Unknown: 500,
  DeadlineExceeded: 500,
  ResourceExhausted: 500,
  Aborted: 500,
  Internal: 500,
};

/** @returns the HTTP status for an error; 500 if it is not a SkeinError. */
export function httpStatus(error: unknown): number {
  return error instanceof SkeinError ? statuses[error.code] : 500;
}

/** An endpoint or option that Skein does not support. The sentence also names an alternative, if there is one. */
export function unsupportedError(sentence: string): SkeinError {
  return new SkeinError('Unimplemented', sentence);
}

/** For requests that dockerd answers with status 500, although the client is at fault. */
export function unclassified(message: string): SkeinError {
  return new SkeinError('Unknown', message);
}

/**
 * Runs an action, and begins the message of its error with `prefix`, as Go programs do.
 * @param code replaces that of the error.
 */
export async function withPrefix<T>(prefix: string, action: () => T | Promise<T>, code?: ErrorCode): Promise<T> {
  try {
    return await action();
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    throw new SkeinError(code ?? error.code, `${prefix}: ${error.message}`, { cause: error });
  }
}
