import type { NetworkNamespace } from '@skein/netlink';
import { errorText, type Logger } from '../common/index.ts';
import type { Encryption } from './encryption/encryption.ts';
import type { FastPath } from './fast-path/index.ts';
import type { Enforcement } from './guard/index.ts';
import type { NamespaceDirectory } from './namespaces.ts';
import type { OverlayState } from './state.ts';
import type { Underlay } from './wireguard/underlay.ts';

/** Shared by all overlay networks of this host. */
export interface OverlayHost {
  readonly namespace: NetworkNamespace;
  readonly namespaces: NamespaceDirectory;
  readonly state: OverlayState;
  readonly logger: Logger;
  readonly fastPath: FastPath;
  readonly enforcement: Enforcement;
  readonly encryption: Encryption;
  readonly underlay: Underlay;
  /** Repairs of rows that other programs changed. Labs pause them, so that a fault stays. */
  readonly repairs: { isPaused: boolean };
}

/** Logs a failure that must not stop the daemon. A later run or the next start tries again. */
export function orLog({ logger }: OverlayHost, subject: object, message: string, action: () => void): void {
  try {
    action();
  } catch (error) {
    logger.error({ ...subject, error: errorText(error) }, message);
  }
}
