/** Reads the attempts that the host's table has counted. It never flushes a set, which would lose the counts in between. */
import type { NftObject } from '@skein/netlink';
import * as z from 'zod';
import type { Protocol, Rule } from '../../base/policy/index.ts';
import { serviceOfSet } from './host-table.ts';
import type { EgressCount } from './types.ts';

const word = z.union([z.string(), z.number()]);
const elementShape = z.object({
  elem: z.object({
    val: z.object({ concat: z.tuple([z.string(), word, word, z.number()]) }),
    /** Seconds. Each packet renews them. */
    expires: z.number().default(0),
    counter: z.object({ packets: z.number() }),
  }),
});

/** nft lists a protocol by name if it knows one. */
const protocols: Readonly<Record<string, Protocol>> = {
  ...{ tcp: 'tcp', udp: 'udp', sctp: 'sctp', icmp: 'icmp', 'ipv6-icmp': 'icmp' },
  ...{ 6: 'tcp', 17: 'udp', 132: 'sctp', 1: 'icmp', 58: 'icmp' },
};

export function kindOf(name: string | number, port = 0): { protocol: Protocol; port: number } {
  const protocol = protocols[name] ?? 'other';
  return { protocol, port: protocol === 'icmp' || protocol === 'other' ? 0 : port };
}

export class AttemptReader {
  /** Set and element → its state at the last reading. BOUNDED by the sizes of the sets. */
  #known = new Map<string, { packets: number; expires: number }>();

  /** @returns the attempts since the last call. */
  read(objects: readonly NftObject[], services: ReadonlyMap<string, Rule>): EgressCount[] {
    const before = this.#known;
    this.#known = new Map();
    const sets = objects.flatMap((object) => ('set' in object ? object.set : []));
    return sets.flatMap(({ name, elem = [] }) => {
      const service = serviceOfSet(name);
      const verdict = services.get(service)?.mode === 'audit' ? 'audit' : 'deny';
      return elem.flatMap((element): EgressCount | [] => {
        const { val, counter, expires } = elementShape.parse(element).elem;
        const [address, type, protocol, port] = val.concat;
        const key = [name, ...val.concat].join(' ');
        const { packets } = counter;
        this.#known.set(key, { packets, expires });
        const known = before.get(key) ?? { packets: 0, expires };
        const isReplaced = packets < known.packets || (packets === known.packets && expires > known.expires);
        const count = isReplaced ? packets : packets - known.packets;
        return count === 0
          ? []
          : { service, address, isHost: type === 'local', ...kindOf(protocol, port), verdict, count };
      });
    });
  }
}
