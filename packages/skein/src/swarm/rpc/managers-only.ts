import { type Logger, SkeinError } from '../../base/index.ts';
import type { Caller } from './types.ts';

export interface Orders {
  /** @returns whether the caller is a manager now. A certificate alone would outlast a demotion. */
  readonly mayOrder: (caller: Caller) => boolean;
  readonly logger: Logger;
}

/** @param what completes "only managers may". @throws SkeinError PermissionDenied. */
export function requireManager({ mayOrder, logger }: Orders, caller: Caller, what: string): void {
  if (mayOrder(caller)) return;
  logger.warn({ node: caller.nodeId }, `refused to let a node ${what}, because it is not a manager`);
  throw new SkeinError('PermissionDenied', `only managers may ${what}, and ${caller.nodeId} is not one`);
}
