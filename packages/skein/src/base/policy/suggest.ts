/** Turns audited connections into the labels that allow them. */
import { decideAttempt, isInternet, matchesName } from './decide.ts';
import { formatEgressEntry, formatFromEntry, formatList, maxEntries, portsOf } from './entries.ts';
import { egressLabel, fromLabel, modeLabel } from './labels.ts';
import {
  type AllowingLabel,
  type Attempt,
  type Labels,
  type PortRange,
  portProtocols,
  type RuleSet,
  type Rules,
} from './types.ts';

/** A client that uses more ranges of high ports chooses them at random, as passive FTP does. It gets one range for these. */
const random = { firstPort: 30_000, maxRanges: 8 } as const;

/** A service or network in audit mode. */
export interface Audited {
  readonly kind: AllowingLabel['kind'];
  /** The name of a service, or the ID of a network. */
  readonly key: string;
  readonly rules: Rules;
}

export interface Suggestion {
  readonly kind: AllowingLabel['kind'];
  readonly name: string;
  readonly stack: string;
  readonly labels: Labels;
  /** Where the labels allow less or more than was observed. */
  readonly notes: readonly string[];
}

export function auditedIn({ services, networks }: RuleSet): Audited[] {
  return [
    ...[...services].map(([key, rules]) => ({ kind: 'service' as const, key, rules })),
    ...[...networks].map(([key, rules]) => ({ kind: 'network' as const, key, rules })),
  ].filter(({ rules }) => (rules.from ?? rules.egress)?.mode === 'audit');
}

/** @returns the present labels with an item for each attempt that they would deny, and with enforcement on. */
export function suggest(set: RuleSet, { kind, rules }: Audited, attempts: readonly Attempt[]): Suggestion {
  const notes = new Set<string>();
  const missing = attempts.filter((attempt) => {
    const { verdict, label } = decideAttempt(set, attempt);
    return verdict === 'audit' && label?.kind === kind && label.name === rules.name;
  });
  const incoming = missing
    .filter((attempt) => 'client' in attempt)
    // Once a network has the label, it admits the server's own stack.
    .filter(({ client, server }) => kind === 'service' || client.stack === '' || client.stack !== server.stack);
  const clients = Map.groupBy(incoming, ({ client }) => client.name);
  if (clients.delete('')) notes.add('some clients have no name, because their node does not support policy');
  const destinations = Map.groupBy(
    missing.filter((attempt) => 'address' in attempt),
    // Public services change their addresses.
    ({ address, isHost }) => (isHost ? 'host' : isInternet(set, address) ? 'internet' : address),
  );

  function listOf(rule: NonNullable<Rules['from']>, byTarget: ReadonlyMap<string, Attempt[]>, format: Format): string {
    const added = [...byTarget].flatMap(([target, all]) => {
      if (all.some(({ protocol }) => protocol === 'other')) {
        const item = format(target, undefined);
        notes.add(`${item} allows all ports, because a protocol without ports was seen`);
        return [item];
      }
      const ranges = rangesOf(all);
      if (ranges.length === 0 && !rule.entries.some((entry) => matchesName(entry.target, target)))
        notes.add(`only pings were seen with ${target}: add it with any port to allow them`);
      return ranges.map(({ seen, ...range }) => {
        const item = format(target, range);
        if (seen <= range.last - range.first)
          notes.add(`${item} allows more than the ${seen} ports that were seen, because they look random`);
        return item;
      });
    });
    const items = [...rule.entries.map(({ text }) => text), ...added.sort()];
    if (items.length > maxEntries)
      notes.add(`a label has ${items.length} items, and the limit is ${maxEntries}: remove some, or use ranges`);
    return formatList(items);
  }

  const labels = {
    ...(rules.from && {
      [fromLabel]: listOf(rules.from, clients, (name, ports) => formatFromEntry(name, ports, rules.stack)),
    }),
    ...(rules.egress && { [egressLabel]: listOf(rules.egress, destinations, formatEgressEntry) }),
    [modeLabel]: 'enforce',
  };
  return { kind, name: rules.name, stack: rules.stack, labels, notes: [...notes] };
}

type Format = (target: string, ports: PortRange | undefined) => string;

/** @returns ranges, each with the number of its ports that were used. */
function rangesOf(attempts: readonly Attempt[]): (PortRange & { readonly seen: number })[] {
  return portProtocols.flatMap((protocol) => {
    const used = attempts.flatMap((each) =>
      each.protocol === protocol && portsOf(protocol, each.port) ? each.port : [],
    );
    const ranges: { protocol: typeof protocol; first: number; last: number }[] = [];
    const ports = [...new Set(used)].sort((left, right) => left - right);
    for (const port of ports) {
      const before = ranges.at(-1);
      if (before?.last === port - 1) before.last = port;
      else ranges.push({ protocol, first: port, last: port });
    }
    const high = ranges.filter(({ first }) => first >= random.firstPort);
    if (high.length > random.maxRanges)
      ranges.splice(-high.length, high.length, { protocol, first: high[0]?.first ?? 0, last: ports.at(-1) ?? 0 });
    return ranges.map((range) => ({
      ...range,
      seen: ports.filter((port) => range.first <= port && port <= range.last).length,
    }));
  });
}
