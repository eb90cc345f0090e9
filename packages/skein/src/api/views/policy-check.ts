/** `skein policy check`: decides a connection from the labels in the store, without packets. */
import { isIP } from 'node:net';
import { didYouMean, printable } from '../../base/index.ts';
import { proxyName } from '../../base/labels/index.ts';
import { contains, parseAddress, parseSubnet } from '../../base/network/subnet.ts';
import {
  commandFor,
  type Decision,
  decide,
  decideEgress,
  type Member,
  type PolicyCheck,
  type Protocol,
  parsePorts,
  type RuleSet,
  stackLabel,
} from '../../base/policy/index.ts';
import type { Network, Service } from '../../base/swarmkit/gen/objects_pb.js';
import { labelsOf, nameOf, networkIdsOf } from '../../swarm/manager/index.ts';
import { invalid } from '../errors.ts';

export interface Objects {
  readonly services: readonly Service[];
  readonly networks: readonly Network[];
}

interface End {
  readonly member: Member;
  readonly networks: readonly Network[];
  readonly warnings: readonly string[];
}

/** @param to `NAME`, an address or `host`, with an optional `:PORT[/PROTOCOL]`. @throws SkeinError InvalidArgument */
export function checkConnection(rules: RuleSet, objects: Objects, from: string, to: string): PolicyCheck {
  const { target, ...atPort } = parseTarget(to);
  const client = endOf(objects, from);
  const isHost = target === 'host' && !objects.services.some((service) => nameOf(service) === target);
  if (isHost || isIP(target) !== 0) {
    if (client.member.standalone) throw invalid(`${client.warnings.join()}. Only services have rules for addresses`);
    refuseOverlayAddress(client, target);
    const decision = decideEgress(rules, {
      service: client.member.name,
      address: isHost ? '' : target,
      isHost,
      ...atPort,
    });
    return { decisions: [withCommand(decision, '')], warnings: [] };
  }
  const server = endOf(objects, target);
  const decisions = client.networks
    .filter((network) => server.networks.includes(network))
    // Only the proxy has names on its network, so no other client takes that way.
    .filter((network) => nameOf(network) !== proxyName || client.member.name === proxyName)
    .map((network) => {
      const connection = { networkId: network.id, client: client.member, server: server.member, ...atPort };
      return withCommand(decide(rules, connection), nameOf(network));
    });
  const apart = { verdict: 'deny', reason: 'they share no overlay network', network: '' } as const;
  return { decisions: decisions.length > 0 ? decisions : [apart], warnings: [...client.warnings, ...server.warnings] };
}

function withCommand(decision: Decision, network: string): PolicyCheck['decisions'][number] {
  const { verdict, label } = decision;
  return { ...decision, network, ...(verdict !== 'allow' && label && { command: commandFor(label) }) };
}

/** Without a port, the connection is a ping. */
function parseTarget(text: string): { target: string; protocol: Protocol; port: number } {
  const [, bracketed, plain, ports] = /^(?:\[([^\]]*)\]|([^:]*))(?::(.*))?$/.exec(text) ?? [];
  if (isIP(text) !== 0) return { target: text, protocol: 'icmp', port: 0 };
  const target = bracketed ?? plain ?? text;
  if (ports === undefined) return { target, protocol: 'icmp', port: 0 };
  const { protocol, first, last } = parsePorts(ports, text);
  if (first !== last) throw invalid(`"${printable(text)}" has a range: check one port`);
  return { target, protocol, port: first };
}

function endOf({ services, networks }: Objects, name: string): End {
  if (!/^[a-zA-Z0-9][\w.-]{0,254}$/.test(name))
    throw invalid(`invalid name "${printable(name.slice(0, 80))}": name a service or a container`);
  const overlays = networks.filter(({ driverState, spec }) => driverState?.name === 'overlay' && !spec?.ingress);
  // The name of a task begins with that of its service, which has no dot.
  const service = services.find((each) => nameOf(each) === name.split('.')[0]);
  if (service === undefined) {
    const hint = didYouMean(name, services.map(nameOf));
    return {
      member: { name, stack: '', standalone: true },
      networks: overlays.filter(({ spec }) => spec?.attachable),
      warnings: [`${name} is not a service${hint}, so it counts as a standalone container on the attachable networks`],
    };
  }
  return {
    member: memberOf(service),
    networks: overlays.filter(
      (each) => networkIdsOf(service).includes(each.id) || (service.spec?.task?.https && nameOf(each) === proxyName),
    ),
    warnings: [],
  };
}

export const memberOf = (service: Service): Member => ({
  name: nameOf(service),
  stack: labelsOf(service)[stackLabel] ?? '',
  standalone: false,
});

function refuseOverlayAddress({ networks }: End, text: string): void {
  const address = parseAddress(text);
  const network = networks.find(({ ipam }) =>
    ipam?.configs.some(({ subnet }) => {
      const parsed = parseSubnet(subnet);
      return parsed !== undefined && address !== undefined && contains(parsed, address);
    }),
  );
  if (network) throw invalid(`${text} is on network ${nameOf(network)}: name the service or container that has it`);
}
