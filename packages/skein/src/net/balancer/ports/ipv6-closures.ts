/**
 * Finds the published ports that the user's firewall limits for IPv4, and would leave open to everybody over IPv6 (ADR 0010).
 * It follows the first packet of a stranger: a client that no rule names. So a list of banned addresses closes nothing. Pure.
 */
import { isIPv6 } from 'node:net';
import { bridgeGroup } from '../../local/index.ts';
import { type Fate, type Firewall, fateOf, type Packet, stranger, tcpFlags } from '../../user-rules/index.ts';
import { priority } from '../tables/rules.ts';
import type { Publication } from '../tables/tables.ts';
import { anyAddress, anyIpv6Address, type PortPlace } from './port-place.ts';

/** A link over which clients arrive. */
export interface ClientLink {
  readonly name: string;
  readonly group: number;
  /** Plain addresses. */
  readonly ipv4: readonly string[];
  readonly ipv6: readonly string[];
}

/** An IPv6 client reaches the relay through the hook `input`, and a container through `forward`. */
export type Way = 'input' | 'forward';

/** A port at an IPv6 address, or at `::` for all of them. */
export interface Ipv6Port extends PortPlace {
  /** The publications of the same port for IPv4. */
  readonly ipv4: readonly Publication[];
  /** Undefined while a relay serves all IPv6 clients. */
  readonly forwarded: Publication | undefined;
}

export interface Closure {
  readonly way: Way;
  /** Names of links. */
  readonly links: readonly string[];
  /** The place of the rule for IPv4. */
  readonly rule: string;
}

const syn = [tcpFlags('syn')];

/** @returns a function that gives the ways to close. One on which the user's IPv6 rules stop a stranger is left to these rules. */
export function closureFinder(firewall: Firewall, links: readonly ClientLink[]): (port: Ipv6Port) => Closure[] {
  const withIpv4 = links.filter(({ ipv4 }) => ipv4.length > 0);
  // Media servers publish thousands of ports, and a usual firewall lets them all pass.
  const suspects = new Map<string, ClientLink[]>();
  const suspectsOf = ({ protocol, hostAddress, address, bridge }: Publication): ClientLink[] =>
    suspects.getOrInsertComputed(`${protocol} ${hostAddress} ${address}`, () =>
      withIpv4.filter(
        (link) => strangersFate(firewall, link, { protocol, hostAddress }, { address, bridge }).droppedBy,
      ),
    );
  return ({ protocol, port, address, ipv4, forwarded }) => {
    const rules = new Map<ClientLink, string>();
    for (const target of ipv4) {
      for (const link of suspectsOf(target)) {
        const { droppedBy } = strangersFate(firewall, link, target, target);
        if (droppedBy !== undefined) rules.set(link, droppedBy);
      }
    }
    const outer = [...rules].find(([link]) => link.group !== bridgeGroup);
    const [, rule] = outer ?? rules.entries().next().value ?? [];
    if (rule === undefined) return [];
    // A link with IPv6 alone, such as a tunnel, brings the same clients as the limited one.
    const limited = links.filter((link) => rules.has(link) || (outer && link.ipv4.length === 0));
    const place = { protocol, publishedPort: port, hostAddress: address };
    const container = forwarded ?? { bridge: ipv4[0]?.bridge, targetPort: ipv4[0]?.targetPort };
    return (['input', 'forward'] as const).flatMap((way) => {
      const target = way === 'forward' ? container : undefined;
      const open = limited.filter((link) => strangersFate(firewall, link, place, target).mayPass);
      return open.length === 0 ? [] : { way, links: open.map(({ name }) => name), rule };
    });
  };
}

type Place = Pick<Publication, 'protocol' | 'hostAddress'> & { readonly publishedPort?: number };
type Target = { readonly [Key in 'address' | 'targetPort' | 'bridge']?: Publication[Key] | undefined };

/** @param target undefined if the packet is for the host itself. */
function strangersFate(
  firewall: Firewall,
  link: ClientLink,
  { protocol, publishedPort, hostAddress = anyAddress }: Place,
  target: Target | undefined,
): Fate {
  const family = isIPv6(hostAddress) ? 'ipv6' : 'ipv4';
  const asked = hostAddress === anyAddress || hostAddress === anyIpv6Address ? link[family] : hostAddress;
  const arrived: Packet = {
    ...{ family, protocol, flags: syn, state: 'new', direction: 'original', isHarmless: true, isTranslated: false },
    ...{ iif: link.name, iifgroup: link.group, oif: '', saddr: stranger, saddrType: 'unicast' },
    ...{ daddr: asked, dport: publishedPort, daddrType: 'local', originalDaddr: asked, originalDport: publishedPort },
  };
  const routed: Packet | undefined = target && {
    ...arrived,
    ...{ isTranslated: true, daddr: target.address, dport: target.targetPort, daddrType: 'unicast' },
    ...{ oif: target.bridge ?? '', oifgroup: bridgeGroup },
  };
  return fateOf(firewall, family, (hook, order) => {
    // A chain of the hook `ingress` may belong to another link, so it proves nothing for IPv6.
    if (hook === 'ingress') return family === 'ipv4' ? arrived : undefined;
    if (hook === 'prerouting') return order > priority.destinationNat ? (routed ?? arrived) : arrived;
    if (hook === 'input') return routed ? undefined : arrived;
    return hook === 'forward' || hook === 'postrouting' ? routed : undefined;
  });
}
