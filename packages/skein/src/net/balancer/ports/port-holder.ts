/** Finds the process that uses a port of this host, for the error message. */

import { readFileSync } from 'node:fs';
import { isIPv6 } from 'node:net';
import { endianness } from 'node:os';
import { type NetworkNamespace, normalizeAddress } from '@skein/netlink';
import { allProcesses, fromProc, openFilesOf, programOf } from '../../../base/host/processes.ts';
import { overlap, type PortPlace } from './port-place.ts';

/** Columns of /proc/net/tcp and udp: local address, state, inode. */
const column = { local: 1, state: 3, inode: 9 } as const;
const wordBytes = 4;
/** States of sockets that hold their port: TCP_LISTEN, and that of an unconnected UDP socket. */
const holding: readonly string[] = ['0A', '07'];

/** @returns `nginx (process 123)`, or undefined if no socket is found. SCTP is not supported. */
export function holderOf(host: NetworkNamespace, { protocol, address, port }: PortPlace): string | undefined {
  const isTaken = (local: string): boolean => overlap({ address: local }, { address });
  const inodes = host.run(() =>
    isIPv6(address)
      ? socketsAt(`${protocol}6`, port, isTaken)
      : // By default, an IPv6 socket holds the port for IPv4, too.
        [...socketsAt(protocol, port, isTaken), ...socketsAt(`${protocol}6`, port, () => true)],
  );
  if (inodes.length === 0) return undefined;
  const links = new Set(inodes.map((inode) => `socket:[${inode}]`));
  const pid = allProcesses().find((each) => openFilesOf(each).some((link) => links.has(link)));
  if (pid === undefined) return 'a process that is not visible from here';
  return `${programOf(pid) || 'a process'} (process ${pid})`;
}

function socketsAt(table: string, port: number, isThere: (address: string) => boolean): string[] {
  // Not all kernels have all tables.
  const lines = fromProc(() => readFileSync(`/proc/thread-self/net/${table}`, 'utf8').split('\n').slice(1)) ?? [];
  return lines.flatMap((line) => {
    const fields = line.trim().split(/\s+/);
    const [address = '', local = ''] = (fields[column.local] ?? '').split(':');
    const isHolder = Number.parseInt(local, 16) === port && holding.includes(fields[column.state] ?? '');
    if (!isThere(plainAddress(address))) return [];
    return isHolder ? [fields[column.inode] ?? ''] : [];
  });
}

/** /proc/net has addresses as 32-bit numbers in host byte order: one for IPv4, four for IPv6. */
function plainAddress(hexadecimal: string): string {
  const bytes = Buffer.from(hexadecimal, 'hex');
  if (bytes.length === 0 || bytes.length % wordBytes !== 0) return '';
  const ordered = endianness() === 'LE' ? bytes.swap32() : bytes;
  if (ordered.length === wordBytes) return [...ordered].join('.');
  return normalizeAddress((ordered.toString('hex').match(/.{4}/g) ?? []).join(':'));
}
