/** Notifications about transactions of nftables. */

import type { NetworkNamespace } from '../namespace.ts';
import { NETLINK_NETFILTER } from '../route/connection.ts';
import { type ChangeHandlers, watchGroups } from '../watch.ts';

/** NFNLGRP_NFTABLES of linux/netfilter/nfnetlink.h, as a bit. */
const GROUP = 1 << (7 - 1);

/**
 * Reports that any program has changed the namespace's ruleset, like `nft monitor` without the details. The watch keeps
 * the namespace alive, but not the process.
 */
export function watchRuleset(namespace: NetworkNamespace, handlers: ChangeHandlers): Disposable {
  return watchGroups(namespace, { protocol: NETLINK_NETFILTER, groups: GROUP, what: 'nftables' }, handlers);
}
