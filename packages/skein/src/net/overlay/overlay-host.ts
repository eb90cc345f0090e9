import type { NetworkNamespace } from '@skein/netlink';
import { errorText, type Logger } from '../../base/index.ts';
import { isNetworkNamespaceName, type KeptLink, type LinkWatch, NamespaceDirectory } from '../links/index.ts';
import type { TableWatch } from '../nftables/index.ts';
import { Encryption } from './encryption/encryption.ts';
import { type FastPath, type FastPathMode, openFastPath } from './fast-path/index.ts';
import { Enforcement } from './guard/index.ts';
import { MemberFilter } from './members/member-filter.ts';
import type { OverlayState } from './state.ts';
import { Underlay } from './wireguard/underlay.ts';

/** Time between two comparisons of the kernel with the records. */
export const resyncIntervalMs = 10_000;

/** Shared by all overlay networks of this host. */
export interface OverlayHost {
  readonly namespace: NetworkNamespace;
  readonly namespaces: NamespaceDirectory;
  readonly state: OverlayState;
  readonly logger: Logger;
  readonly fastPath: FastPath;
  readonly enforcement: Enforcement;
  readonly encryption: Encryption;
  readonly members: MemberFilter;
  readonly underlay: Underlay;
  readonly tables: TableWatch;
  /** Repairs of rows that other programs changed. Labs pause them, so that a fault stays. */
  readonly repairs: { isPaused: boolean };
  readonly links?: LinkWatch | undefined;
  /** Runs the check of a link between two changes of this host's networks. */
  readonly inTurn?: KeptLink['inTurn'];
}

export function openOverlayHost(
  parts: Pick<OverlayHost, 'namespace' | 'state' | 'logger' | 'links' | 'inTurn' | 'tables'> &
    Readonly<{ namespaceDirectory: string; fastPath: FastPathMode; cachesFlows?: boolean; graceMs: number }>,
): OverlayHost {
  const { namespace, namespaceDirectory, state, fastPath, tables, logger, links, inTurn } = parts;
  return {
    namespace,
    fastPath: openFastPath(namespace, fastPath, logger, undefined, parts.cachesFlows),
    enforcement: new Enforcement(fastPath === 'clsact' ? 'clsact' : undefined),
    encryption: new Encryption(namespace, state, tables, logger),
    members: new MemberFilter(parts),
    tables,
    underlay: new Underlay(namespace, namespaceDirectory, logger),
    namespaces: new NamespaceDirectory(namespaceDirectory, isNetworkNamespaceName),
    state,
    logger,
    repairs: { isPaused: false },
    links,
    inTurn,
  };
}

/** Logs a failure that must not stop the daemon. A later run or the next start tries again. */
export function orLog({ logger }: OverlayHost, subject: object, message: string, action: () => void): void {
  try {
    action();
  } catch (error) {
    logger.error({ ...subject, error: errorText(error) }, message);
  }
}
