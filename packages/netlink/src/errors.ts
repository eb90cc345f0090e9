import { constants } from 'node:os';
import { getSystemErrorMessage } from 'node:util';

/** errno → name. If Linux has two names for a number, the one in the kernel's sources. */
const errnoNames = new Map<number, string>();
for (const [name, errno] of Object.entries(constants.errno)) errnoNames.set(errno, name);
errnoNames.set(constants.errno.EAGAIN, 'EAGAIN');
errnoNames.set(constants.errno.EOPNOTSUPP, 'EOPNOTSUPP');

/** Returns the name of an errno (17 → 'EEXIST'), or 'E<number>' if it has none. */
export function errnoName(errno: number): string {
  return errnoNames.get(errno) ?? `E${errno}`;
}

/** A system call failed. Test `code` ('EEXIST'); `errno` is the positive number. */
export class SystemError extends Error {
  override readonly name: string = 'SystemError';
  readonly errno: number;
  readonly code: string;
  /** What failed, for the message: 'bind 10.0.0.1:53', 'RTM_NEWLINK br0'. */
  readonly operation: string;

  constructor(operation: string, errno: number, detail?: string) {
    const code = errnoName(errno);
    super(`${operation}: ${code}, ${detail ?? getSystemErrorMessage(-errno)}`);
    this.operation = operation;
    this.errno = errno;
    this.code = code;
  }
}

/** The kernel refused a netlink request, or its answer was invalid. */
export class NetlinkError extends SystemError {
  override readonly name: string = 'NetlinkError';
  /** The kernel's explanation (NETLINK_EXT_ACK), if there is one. */
  readonly extendedAck: string | undefined;
  /** Offset of the rejected attribute in the request, in bytes from the start of the message. */
  readonly offset: number | undefined;

  constructor(operation: string, errno: number, extendedAck?: string, offset?: number) {
    super(operation, errno, extendedAck);
    this.extendedAck = extendedAck;
    this.offset = offset;
  }
}

/** Whether `error` has one of these codes. Works for the errors of this package and of Node. */
export function hasCode(error: unknown, ...codes: string[]): boolean {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' && codes.includes(error.code);
}

/** Runs the synchronous `action`. @returns its result, or undefined if it fails with one of these codes. */
export function ignoring<T>(codes: readonly string[], action: () => T): T | undefined {
  try {
    return action();
  } catch (error) {
    if (hasCode(error, ...codes)) return undefined;
    throw error;
  }
}
