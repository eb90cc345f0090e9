/** Connects a datagram socket of another process again. */
import { closeSync, fstatSync, readdirSync, readlinkSync, statSync } from 'node:fs';
import { ignoring, SystemError } from './errors.ts';
import { connect, duplicateFrom } from './kernel/libc.ts';
import { inetAddress } from './kernel/sockaddr.ts';
import type { NetworkNamespace } from './namespace.ts';

/** A socket by its inode number, and its new peer. */
export interface Reconnection {
  readonly inode: number;
  readonly address: string;
  readonly port: number;
}

/**
 * Connects UDP sockets of a namespace to other peers. Their processes notice nothing, and the sockets keep their ports.
 * @returns those sockets that no process has open, or that cannot reach their new peer.
 */
export function reconnectDatagrams(
  namespace: NetworkNamespace,
  sockets: readonly Reconnection[],
): readonly Reconnection[] {
  const missing = new Map(sockets.map((each) => [`socket:[${each.inode}]`, each]));
  const unreachable: Reconnection[] = [];
  const processes = processesByNamespace();
  const inside = processes.get(namespace.inode) ?? [];
  // Usually the owner is in the namespace of its socket.
  for (const pid of new Set([...inside, ...[...processes.values()].flat()])) {
    if (missing.size === 0) break;
    for (const [fd, link] of descriptorsOf(pid)) {
      const wanted = missing.get(link);
      const isConnected = wanted && reconnect(pid, fd, wanted);
      if (isConnected === undefined) continue;
      missing.delete(link);
      if (wanted && !isConnected) unreachable.push(wanted);
    }
  }
  return [...missing.values(), ...unreachable];
}

/** Callers go through many namespaces in one turn of the event loop, so the result is kept until its end. */
let found: ReadonlyMap<bigint, readonly number[]> | undefined;

/** @returns process IDs by the inode of their namespace. */
function processesByNamespace(): ReadonlyMap<bigint, readonly number[]> {
  if (found !== undefined) return found;
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger);
  const inodeOf = (pid: number): bigint => orWithout(0n, () => statSync(`/proc/${pid}/ns/net`, { bigint: true }).ino);
  found = Map.groupBy(pids, inodeOf);
  queueMicrotask(() => {
    found = undefined;
  });
  return found;
}

/** @returns the process's open descriptors, and what they refer to. */
function descriptorsOf(pid: number): (readonly [number, string])[] {
  const directory = `/proc/${pid}/fd`;
  return orWithout([], () => readdirSync(directory)).flatMap((fd) => {
    const link = orWithout(undefined, () => readlinkSync(`${directory}/${fd}`));
    return link === undefined ? [] : [[Number(fd), link] as const];
  });
}

/** @returns whether the socket could reach its new peer, or undefined if the process does not have it any more. */
function reconnect(pid: number, fd: number, { inode, address, port }: Reconnection): boolean | undefined {
  const own = orWithout(undefined, () => duplicateFrom(pid, fd));
  if (own === undefined) return undefined;
  try {
    // Meanwhile, the process may have closed the socket and opened another file with the same number.
    if (fstatSync(own).ino !== inode) return undefined;
    connect(own, inetAddress(address, port), `connect a datagram socket to ${address} port ${port}`);
    return true;
  } catch (error) {
    // For example, the namespace has lost its route.
    if (error instanceof SystemError) return false;
    throw error;
  } finally {
    closeSync(own);
  }
}

/** @returns `otherwise` if the process has ended, has closed the descriptor, or is outside this process's reach. */
function orWithout<T, O>(otherwise: O, action: () => T): T | O {
  return ignoring(['ENOENT', 'ESRCH', 'EBADF', 'EACCES', 'EPERM'], action) ?? otherwise;
}
