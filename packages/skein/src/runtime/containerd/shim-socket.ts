/** The sockets of shims. A killed shim leaves its socket behind. */

import { createHash } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { openFilesOf, processFile } from '../../base/host/processes.ts';
import { containerdNamespace } from './client.ts';
import { isListening } from './supervisor.ts';

/** Fixed in containerd, whatever its state directory (containerd 1.6, runtime/v2/shim/util_unix.go: socketRoot). */
const socketDirectory = '/run/containerd/s';
/** /proc/net/unix (proc(5)): the inode and path of a socket that has a path. */
const unixSocket = /(\d+) (\/\S+)$/;

/** Removes the socket of a group's shim if nothing listens on it. @param address containerd's socket. */
export async function removeDeadSocket(address: string, group: string): Promise<void> {
  const name = createHash('sha256')
    .update(join(address, containerdNamespace, group))
    .digest('hex');
  const socket = join(socketDirectory, name);
  if (!(await isListening(socket))) await rm(socket, { force: true });
}

/** @returns the paths of the sockets that a shim listens on. Empty if it has exited. */
export function socketsOfShim(pid: number): string[] {
  const files = openFilesOf(pid);
  const sockets = processFile(pid, 'net/unix').split('\n');
  return sockets.flatMap((line) => {
    const [, inode, path = ''] = unixSocket.exec(line) ?? [];
    return path.startsWith(`${socketDirectory}/`) && files.includes(`socket:[${inode}]`) ? [path] : [];
  });
}
