/** Builds the trace request for a connection, and groups a trace's hops by host. Pure. */
import type { ClusterState, Flow, Hop, TraceRequest } from '../api/types.ts';

export type TraceTarget = Omit<TraceRequest, 'family' | 'hops'>;

/** @returns undefined if the trace would have no container at its end, such as for connections to the internet. */
export function traceOf(
  { client, server, ports }: Pick<Flow, 'client' | 'server' | 'ports'>,
  services: ClusterState['services'],
): TraceTarget | undefined {
  // `any` stands for many addresses: the host cannot tell them apart.
  if (server === 'outside' || [client, server].includes('any')) return undefined;
  if (client === 'outside') {
    // The trace asks every node, so it would blame those without a task for a port in host mode.
    const published = services.find(({ name }) => name === server)?.meshPorts?.find((port) => port.endsWith('/tcp'));
    return published === undefined
      ? undefined
      : { source: 'outside', target: '', port: Number.parseInt(published, 10), protocol: 'tcp' };
  }
  const [port = '0', protocol = 'tcp'] = (ports.find((each) => each.endsWith('/tcp')) ?? ports[0] ?? '').split('/');
  return { source: client, target: server, port: Number(port) || 0, protocol: protocol === 'udp' ? 'udp' : 'tcp' };
}

const isIpv6 = (target: string): boolean => target.includes(':');

/** `db:5432`, `:8080`, `[fd00::3]:80` */
export const targetText = ({ target, port }: Pick<TraceRequest, 'target' | 'port'>): string =>
  port === 0 ? target : `${isIpv6(target) ? `[${target}]` : target}:${port}`;

/** The reverse of `targetText`, as in `skein trace`. */
export function readTarget(text: string): Pick<TraceRequest, 'target' | 'port'> {
  const [, bracketed, plain, port] = /^(?:\[([^\]]+)\]|([^:]*))(?::(\d{1,5}))?$/.exec(text) ?? [];
  // An IPv6 address without a port does not match.
  return { target: bracketed ?? plain ?? text, port: Number(port ?? 0) };
}

export const familyOf = ({ target }: Pick<TraceRequest, 'target'>): TraceRequest['family'] =>
  isIpv6(target) ? 'ipv6' : 'ipv4';

/** The command that does the same in a terminal. */
export const traceCommand = (trace: TraceTarget): string =>
  `skein trace ${trace.protocol === 'udp' ? '--udp ' : ''}${familyOf(trace) === 'ipv6' ? '--ipv6 ' : ''}${trace.source} ${targetText(trace)}`;

/** @returns the hops in order, together as long as they are on one host. */
export function byHost(hops: readonly Hop[]): { readonly node: string; readonly hops: readonly Hop[] }[] {
  const groups: { node: string; hops: Hop[] }[] = [];
  for (const hop of hops) {
    const last = groups.at(-1);
    if (last?.node === hop.node) last.hops.push(hop);
    else groups.push({ node: hop.node, hops: [hop] });
  }
  return groups;
}
