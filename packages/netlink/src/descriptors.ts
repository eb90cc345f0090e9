/** Plain descriptors, which can outlive the process that opened them, and which Node's event loop does not watch. */
import { AF_UNIX, POLLIN, SOCK_CLOEXEC, SOCK_NONBLOCK, SOCK_STREAM } from './kernel/constants.ts';
import { bind, closeOnError, duplicate, duplicateFrom, listen, pollEach, socket } from './kernel/libc.ts';
import { unixAddress } from './kernel/sockaddr.ts';

/**
 * Opens a listening unix socket, for the `listen({ fd })` of any server. Unlike with `listen(path)`, its file stays when
 * the server closes.
 * @returns the descriptor; the caller closes it unless a server has taken it over.
 * @throws SystemError EADDRINUSE if the file exists.
 */
export function unixListener(path: string, backlog: number): number {
  const address = unixAddress(path);
  const fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  return closeOnError(fd, () => {
    bind(fd, address, `bind ${path}`);
    listen(fd, backlog);
    return fd;
  });
}

/**
 * @param pid of the process that has the descriptor; by default, this one.
 * @returns a copy, which child processes do not inherit.
 * @throws SystemError ESRCH or EBADF if it is gone, EPERM without the right to trace the process.
 */
export function copyDescriptor(fd: number, pid?: number): number {
  return pid === undefined ? duplicate(fd) : duplicateFrom(pid, fd);
}

/**
 * Blocks the thread, and with it the event loop, until one of the descriptors has input or an error.
 * @returns for each descriptor whether a read returns at once. All are false after the timeout.
 */
export function waitForInput(fds: readonly number[], timeoutMs: number): boolean[] {
  return pollEach(fds, POLLIN, Math.max(0, Math.ceil(timeoutMs))).map((events) => events !== 0);
}
