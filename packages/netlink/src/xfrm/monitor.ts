/** Notifications about IPsec policies. */
import type { NetworkNamespace } from '../namespace.ts';
import { NETLINK_XFRM } from '../route/connection.ts';
import { type ChangeHandlers, watchGroups } from '../watch.ts';

/** XFRMGRP_EXPIRE and XFRMGRP_POLICY, linux/xfrm.h */
const GROUPS = 0x2 | 0x8;

export type XfrmPolicyHandlers = ChangeHandlers;

/** Equivalent to `ip xfrm monitor policy expire`. The watch does not keep the process alive. */
export function watchXfrmPolicies(namespace: NetworkNamespace, handlers: XfrmPolicyHandlers): Disposable {
  return watchGroups(namespace, { protocol: NETLINK_XFRM, groups: GROUPS, what: 'IPsec policies' }, handlers);
}
