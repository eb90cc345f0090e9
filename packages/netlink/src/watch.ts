/** Listens to netlink groups for callers that only need to know that something has changed. */
import { AF_NETLINK, SOCK_CLOEXEC, SOCK_NONBLOCK, SOCK_RAW } from './kernel/constants.ts';
import { bind, closeOnError, setReceiveBuffer, socket } from './kernel/libc.ts';
import { netlinkAddress } from './kernel/sockaddr.ts';
import type { NetworkNamespace } from './namespace.ts';
import { DatagramReader } from './readable.ts';

/** An overrun says as much as the notifications, so a large change need not fill the kernel's memory or the event loop. */
const RECEIVE_BUFFER_BYTES = 4096;

export interface ChangeHandlers {
  /** Something may have changed. Also called after the kernel has dropped notifications. */
  changed(): void;
  /** Later changes may be missed. The caller still disposes of the watch. */
  failed(error: Error): void;
}

/** The watch does not keep the process alive. */
export function watchGroups(
  namespace: NetworkNamespace,
  { protocol, groups, what }: { readonly protocol: number; readonly groups: number; readonly what: string },
  handlers: ChangeHandlers,
): Disposable {
  const fd = namespace.run(() => socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, protocol));
  closeOnError(fd, () => {
    setReceiveBuffer(fd, RECEIVE_BUFFER_BYTES);
    bind(fd, netlinkAddress(groups), `listen to ${what}`);
  });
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
