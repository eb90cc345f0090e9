import { withFullDisk } from './host/full-disk.ts';

/**
 * The error type for errors that cross folders. `code` is the gRPC vocabulary (google.rpc.Code) of swarmkit's errors.
 * The engine maps it to an HTTP status in one place, the gRPC servers to a Connect code.
 */
export type ErrorCode =
  | 'Canceled'
  | 'Unknown'
  | 'InvalidArgument'
  | 'DeadlineExceeded'
  | 'NotFound'
  | 'AlreadyExists'
  | 'PermissionDenied'
  | 'ResourceExhausted'
  | 'FailedPrecondition'
  | 'Aborted'
  | 'OutOfRange'
  | 'Unimplemented'
  | 'Internal'
  | 'Unavailable'
  | 'Unauthenticated'
  /** The request conflicts with the object's current state (HTTP 409), such as removing a running container. */
  | 'Conflict'
  /** The object is in the requested state already (HTTP 304), such as stopping a stopped container. */
  | 'NotModified';

/** An error with a message for the user and a code for the API. */
export class SkeinError extends Error {
  override readonly name: string = 'SkeinError';
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/**
 * An error of the cluster's control API. The message has dockerd's form for swarmkit's errors:
 * `rpc error: code = NotFound desc = …`. `description` is the text alone.
 */
export class RpcError extends SkeinError {
  override readonly name = 'RpcError';
  readonly description: string;

  constructor(code: ErrorCode, description: string, options?: ErrorOptions) {
    super(code, `rpc error: code = ${code} desc = ${description}`, options);
    this.description = description;
  }
}

/** @returns the most common error: the caller has given a wrong value. */
export const invalid = (message: string, cause?: unknown): SkeinError =>
  new SkeinError('InvalidArgument', message, cause === undefined ? {} : { cause });

/** Like `invalid`, for the cluster's control API. */
export const rpcInvalid = (description: string, cause?: unknown): RpcError =>
  new RpcError('InvalidArgument', description, cause === undefined ? {} : { cause });

/** @returns the message of any thrown value. If the disk is full, it names the file system. */
export function errorText(error: unknown): string {
  return withFullDisk(error instanceof Error ? error.message : String(error));
}

/** @returns whether the error has one of these codes: a system call's, such as `ENOENT`, or that of a SkeinError. */
export const hasCode = (error: unknown, ...codes: string[]): boolean =>
  codes.includes((error as NodeJS.ErrnoException | undefined)?.code ?? '');

/** Runs the synchronous `action`. @returns its result, or undefined if it fails with one of these codes. */
export function ignoring<T>(codes: readonly string[], action: () => T): T | undefined {
  try {
    return action();
  } catch (error) {
    if (hasCode(error, ...codes)) return undefined;
    throw error;
  }
}

/** Like `ignoring`, for the `catch` of a promise. */
export const ifCode =
  (...codes: string[]) =>
  (error: unknown): undefined => {
    if (!hasCode(error, ...codes)) throw error;
  };
