/** The tables of iptables-legacy. The kernel does not report their changes, and this is much cheaper than `iptables-save`. */
import { createHash } from 'node:crypto';
import { closeSync, existsSync, readFileSync } from 'node:fs';
import type { Family } from '../ip.ts';
import { AF_INET, AF_INET6, IPPROTO_IP, IPPROTO_IPV6, SOCK_CLOEXEC, SOCK_DGRAM } from '../kernel/constants.ts';
import { getSocketOption, socket } from '../kernel/libc.ts';
import type { NetworkNamespace } from '../namespace.ts';

/** linux/netfilter_ipv4/ip_tables.h and netfilter_ipv6/ip6_tables.h. The offsets are those in an entry. */
const layouts = {
  ipv4: { names: 'ip_tables_names', domain: AF_INET, level: IPPROTO_IP, next: 90, counters: 96 },
  ipv6: { names: 'ip6_tables_names', domain: AF_INET6, level: IPPROTO_IPV6, next: 142, counters: 152 },
} as const;
const GET_INFO = 64;
const GET_ENTRIES = 65;
/** struct ipt_getinfo and struct ipt_get_entries. Both begin with the table's name. */
const info = { bytes: 84, size: 80 };
const entries = { size: 32, first: 40 };
const countersBytes = 16;

/**
 * @returns a text that changes whenever the rules do, or '' without tables.
 * @throws SystemError EAGAIN if a table is replaced meanwhile.
 */
export function legacyTablesDigest(namespace: NetworkNamespace, family: Family): string {
  const { names, domain, level, next, counters } = layouts[family];
  return namespace.run(() => {
    // A question about a table that is not listed would create it.
    const file = `/proc/thread-self/net/${names}`;
    const tables = existsSync(file) ? readFileSync(file, 'utf8').match(/\S+/g) : null;
    if (tables === null) return '';
    const hash = createHash('sha1');
    const fd = socket(domain, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    try {
      for (const table of tables) {
        const summary = Buffer.alloc(info.bytes);
        summary.write(table);
        getSocketOption(fd, level, GET_INFO, summary);
        const size = summary.readUInt32LE(info.size);
        const all = Buffer.alloc(entries.first + size);
        all.write(table);
        all.writeUInt32LE(size, entries.size);
        getSocketOption(fd, level, GET_ENTRIES, all);
        for (let at = entries.first; at < all.length; at += all.readUInt16LE(at + next))
          all.fill(0, at + counters, at + counters + countersBytes);
        hash.update(all);
      }
    } finally {
      closeSync(fd);
    }
    return hash.digest('hex');
  });
}
