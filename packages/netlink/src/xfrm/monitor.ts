/** Notifications about IPsec policies. */
import { closeSync } from 'node:fs';
import { AF_NETLINK, SOCK_CLOEXEC, SOCK_NONBLOCK, SOCK_RAW } from '../kernel/constants.ts';
import { bind, socket } from '../kernel/libc.ts';
import { netlinkAddress } from '../kernel/sockaddr.ts';
import type { NetworkNamespace } from '../namespace.ts';
import { DatagramReader } from '../readable.ts';
import { NETLINK_XFRM } from '../route/connection.ts';

/** XFRMGRP_EXPIRE and XFRMGRP_POLICY, linux/xfrm.h */
const GROUPS = 0x2 | 0x8;

export interface XfrmPolicyHandlers {
  /** The policies may have changed. */
  changed(): void;
  /** Later changes may be missed. The caller still disposes of the watch. */
  failed(error: Error): void;
}

/** Equivalent to `ip xfrm monitor policy expire`. The watch does not keep the process alive. */
export function watchXfrmPolicies(namespace: NetworkNamespace, handlers: XfrmPolicyHandlers): Disposable {
  const fd = namespace.run(() => socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_XFRM));
  try {
    bind(fd, netlinkAddress(GROUPS), 'listen to IPsec policies');
  } catch (error) {
    closeSync(fd);
    throw error;
  }
  const changed = (): void => handlers.changed();
  const reader = DatagramReader.open(fd, {
    message: changed,
    overrun: changed,
    failed: (error) => handlers.failed(error),
  });
  reader.unref();
  const watch = new DisposableStack();
  watch.defer(() => reader.close());
  return watch;
}
