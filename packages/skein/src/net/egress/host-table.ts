/**
 * The host's table, written as the kernel lists it. Pure.
 *
 * It judges before routing and address translation. So one hook sees what the host forwards and what it receives, and a
 * connection to a published port counts as one to the host, as in `decideEgress`.
 */
import { isDeepStrictEqual } from 'node:util';
import { type NftCommand, type NftExpression, type NftObject, type NftStatement, Prefix } from '@skein/netlink';
import { type Entry, notInternet, type Rule } from '../../base/policy/index.ts';
import { gatewayBridgeName } from '../links/index.ts';
import type { TableShape } from '../nftables/index.ts';
import {
  accept,
  connection,
  drop,
  equals,
  header,
  isDiscovery,
  link,
  payload,
  within,
} from '../nftables/statements.ts';
import { isOpening, isPing, portRange, tableName, transport } from './statements.ts';

export interface HostRules {
  /** By name of the service. */
  readonly services: ReadonlyMap<string, Rule>;
  /** Plain address on docker_gwbridge → name of the service. */
  readonly tasks: ReadonlyMap<string, string>;
  /** Plain addresses. */
  readonly nodes: readonly string[];
}

const table = { family: 'inet', name: tableName } as const;
const named = { family: table.family, table: table.name } as const;
const families = ['ip', 'ip6'] as const;
type Family = (typeof families)[number];
const addressType = { ip: 'ipv4_addr', ip6: 'ipv6_addr' } as const;
const familyOf = (address: string): Family => (address.includes(':') ? 'ip6' : 'ip');
/** After connection tracking (-200), before destination NAT (-100). */
const priority = -140;
/** For each service and family. The daemon reads the sets every two seconds. */
const attempts = { size: 4096, timeout: 20 } as const;

const attemptSet = (family: Family, service: string): string => `attempts-${family}-${service}`;
export const serviceOfSet = (name: string): string => name.replace(/^attempts-ip6?-/, '');

const destinationType: NftExpression = { fib: { result: 'type', flags: ['daddr'] } };
const toHost = equals(destinationType, 'local');
const leave: NftStatement = { return: null };
const isReset: NftStatement = { match: { op: 'in', left: payload('tcp', 'flags'), right: 'rst' } };
const rule = (chain: string, ...expr: NftStatement[]): NftObject => ({ rule: { ...named, chain, expr } });
const lookUp = (key: NftExpression, map: string): NftStatement => ({ vmap: { key, data: `@${map}` } });

function toSubnet(subnet: string): NftStatement {
  const { network, size } = Prefix.parse(subnet);
  return size === 1n ? header(familyOf(subnet), 'daddr', network) : within(familyOf(subnet), 'daddr', subnet);
}

function baseObjects(): NftObject[] {
  return [
    { chain: { ...named, name: 'prerouting', type: 'filter', hook: 'prerouting', prio: priority, policy: 'accept' } },
    ...families.flatMap((family): NftObject[] => [
      { map: { ...named, name: `tasks-${family}`, type: addressType[family], map: 'verdict' } },
      { map: { ...named, name: `nodes-${family}`, type: addressType[family], map: 'verdict' } },
      rule('prerouting', link('iifname', gatewayBridgeName), lookUp(payload(family, 'saddr'), `tasks-${family}`)),
    ]),
  ];
}

/** Ping works if any port does. `internet` needs no match, because its chain has sorted out all other addresses. */
function allow(chain: string, { target, ports }: Entry): NftObject[] {
  const isSubnet = target !== 'host' && target !== 'internet';
  const to = isSubnet ? [toSubnet(target)] : target === 'host' ? [toHost] : [];
  if (ports === undefined) return [rule(chain, ...to, accept)];
  const pings = (isSubnet ? [familyOf(target)] : families).map(isPing);
  return [portRange(ports), ...pings].map((match) => rule(chain, ...to, match, accept));
}

/** Every packet is judged, so a new rule also stops the flows that are open. */
function serviceObjects(service: string, { mode, entries }: Rule): NftObject[] {
  const [own, internet] = [`service-${service}`, `internet-${service}`];
  const toInternet = entries.filter(({ target }) => target === 'internet');
  const count = (family: Family, protocol: string): NftStatement => {
    const key = [payload(family, 'daddr'), destinationType, { meta: { key: 'l4proto' } }, payload(protocol, 'dport')];
    return {
      set: { op: 'update', elem: { concat: key }, set: `@${attemptSet(family, service)}`, stmt: [{ counter: null }] },
    };
  };
  const isNew = connection('state', 'new');
  return [
    ...[own, internet].map((name): NftObject => ({ chain: { ...named, name } })),
    ...families.map((family): NftObject => {
      const type = [addressType[family], 'fib_addrtype', 'inet_proto', 'inet_service'];
      return { set: { ...named, name: attemptSet(family, service), type, flags: ['timeout'], ...attempts } };
    }),
    rule(own, equals({ ct: { key: 'direction' } }, 'reply'), accept),
    rule(own, connection('state', 'related'), accept),
    rule(own, isDiscovery, accept),
    // The other end must learn that the daemon has closed a connection.
    rule(own, connection('state', 'established'), isReset, accept),
    ...entries.filter(({ target }) => target !== 'internet').flatMap((entry) => allow(own, entry)),
    ...(toInternet.length === 0
      ? []
      : [
          rule(own, { jump: { target: internet } }),
          ...[toHost, ...notInternet.map(toSubnet)].map((match) => rule(internet, match, leave)),
          ...families.map((family) => rule(internet, lookUp(payload(family, 'daddr'), `nodes-${family}`))),
          ...toInternet.flatMap((entry) => allow(internet, entry)),
        ]),
    // A late packet of a forgotten connection is new, too, but it does not count as an attempt.
    ...families.flatMap((family) => [
      rule(own, isNew, isOpening, count(family, 'tcp')),
      rule(own, isNew, transport('tcp', '!='), count(family, 'th')),
    ]),
    ...(mode === 'audit'
      ? []
      : [
          // Such a packet may be a stray reply to a client. A reset would end that client's connection.
          rule(own, connection('state', 'invalid'), drop),
          rule(own, transport('tcp'), { reject: { type: 'tcp reset' } }),
          rule(own, { reject: { type: 'icmpx', expr: 'admin-prohibited' } }),
        ]),
  ];
}

function elementsOf({ tasks, nodes }: HostRules): { name: string; address: string; verdict: NftStatement }[] {
  const element = (map: string, address: string, verdict: NftStatement) => ({
    name: `${map}-${familyOf(address)}`,
    address,
    verdict,
  });
  return [
    ...[...tasks].map(([address, service]) => element('tasks', address, { goto: { target: `service-${service}` } })),
    ...nodes.map((address) => element('nodes', address, leave)),
  ];
}

const added = ({ name, address, verdict }: ReturnType<typeof elementsOf>[number]): NftObject => ({
  element: { ...named, name, elem: [[address, verdict]] },
});

/** Leaves the other services and all counts as they are. */
function difference(before: HostRules, after: HostRules): NftCommand[] {
  const changed = (one: HostRules, other: HostRules): NftObject[] =>
    [...one.services].flatMap(([name, own]) =>
      isDeepStrictEqual(own, other.services.get(name)) ? [] : serviceObjects(name, own),
    );
  const onlyIn = (one: HostRules, other: HostRules) => {
    const others = new Set(elementsOf(other).map((each) => JSON.stringify(each)));
    return elementsOf(one).filter((each) => !others.has(JSON.stringify(each)));
  };
  const isMissing = (object: NftObject) => !('set' in object && before.services.has(serviceOfSet(object.set.name)));
  const gone = [...before.services].flatMap(([name, own]) =>
    after.services.has(name) ? [] : serviceObjects(name, own),
  );
  return [
    ...onlyIn(before, after).map(({ name, address }) => ({ delete: { element: { ...named, name, elem: [address] } } })),
    ...changed(before, after).flatMap((object) => ('chain' in object ? { flush: object } : [])),
    ...gone.flatMap((object): NftCommand[] => {
      if ('set' in object) return [{ delete: { set: { ...named, name: object.set.name } } }];
      return 'chain' in object ? [{ delete: object }] : [];
    }),
    ...[...changed(after, before).filter(isMissing), ...onlyIn(after, before).map(added)].map((add) => ({ add })),
  ];
}

export const hostShape: TableShape<HostRules> = {
  table,
  objects: (rules) => [
    ...baseObjects(),
    ...[...rules.services].flatMap(([name, own]) => serviceObjects(name, own)),
    ...elementsOf(rules).map(added),
  ],
  difference,
};
