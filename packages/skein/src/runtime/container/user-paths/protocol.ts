/** The messages between the daemon and a helper. Streams use the helper's standard input and output. */
import { type ErrorCode, SkeinError } from '../../../base/errors.ts';

export interface Request {
  readonly name: string;
  readonly args: readonly unknown[];
}

export type Reply =
  | { readonly value: unknown }
  | { readonly message: string; readonly code: string | undefined; readonly isSkeinError: boolean };

export function failureReply(error: unknown): Reply {
  const { message = String(error), code } = error as Partial<NodeJS.ErrnoException>;
  return { message, code, isSkeinError: error instanceof SkeinError };
}

/** @throws the helper's error, with its code. */
export function resultOf(reply: Reply): unknown {
  if ('value' in reply) return reply.value;
  const { message, code, isSkeinError } = reply;
  throw isSkeinError ? new SkeinError(code as ErrorCode, message) : Object.assign(new Error(message), { code });
}
