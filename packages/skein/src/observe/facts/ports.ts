/** Published ports of this host that others have taken, or whose packets other programs drop. */
import { isIPv4 } from 'node:net';
import type { NetworkNamespace, NftObject } from '@skein/netlink';
import type { BalancerReport } from '../../net/balancer/types.ts';
import type { ContainerReport } from '../../net/sandbox/index.ts';
import type { HostFacts, PortFacts } from '../model/facts.ts';
import { divertedBy, droppedBy, foreignTables } from './firewall.ts';
import { waysOut } from './host.ts';

const swarmPorts = [
  { name: 'UDP 7946', protocol: 'udp', port: 7946 },
  { name: 'TCP 7946', protocol: 'tcp', port: 7946 },
  { name: 'TCP 2377', protocol: 'tcp', port: 2377 },
] as const;

/** Stands for all clients outside (RFC 5737). */
const anyClient = '192.0.2.1';
/** Stands for all packets of containers to the outside. */
const webRequest = { protocol: 'tcp', port: 443 };
const webReply = { protocol: 'tcp', port: 49_152, isReply: true };

export function portsOf(
  host: NetworkNamespace,
  { published, blocked }: Pick<BalancerReport, 'published' | 'blocked'>,
  containers: readonly ContainerReport[],
  dataPathPort: number,
  address = '',
): Pick<HostFacts, 'blocked' | 'drops' | 'diversions' | 'outwardDrops' | 'swarmDrops'> {
  const direct = containers.flatMap(({ name, ports }) => ports.map((port) => ({ ...port, name })));
  const lost = direct
    .filter(({ isHeld }) => !isHeld)
    .map(({ protocol, hostPort: port, name }) => {
      return { protocol, port, publisher: name, reason: 'another program had the port when skeind started' };
    });
  const mesh = [...published].map(([key, publisher]) => {
    const [protocol = '', port] = key.split('-');
    return { protocol, publisher, port: Number(port), inner: Number(port) };
  });
  const all = [
    ...mesh,
    ...direct
      // Only programs of this host reach the others, and their packets are not forwarded.
      .filter(({ hostAddress }) => !hostAddress.startsWith('127.') && hostAddress !== '::1')
      .map(({ protocol, hostPort: port, containerPort: inner, name: publisher }) => {
        return { protocol, port, inner, publisher };
      }),
  ];
  const tables = foreignTables(host);
  return {
    swarmDrops: [...swarmPorts, { name: `UDP ${dataPathPort}`, protocol: 'udp', port: dataPathPort }].flatMap(
      ({ name, ...packet }) => {
        const rule = droppedBy(tables, 'input', packet) ?? droppedBy(tables, 'output', packet);
        return rule === undefined ? [] : [{ port: name, rule }];
      },
    ),
    blocked: [...blocked.map(({ service: publisher, ...port }): PortFacts => ({ ...port, publisher })), ...lost],
    drops: dropsOf(tables, all),
    diversions: all.flatMap(({ protocol, port, publisher }) => {
      const addresses = isIPv4(address) && { addresses: { saddr: anyClient, daddr: address } };
      const rule = divertedBy(tables, { protocol, port, ...addresses });
      return rule === undefined ? [] : [{ protocol, port, publisher, rule }];
    }),
    outwardDrops: waysOut(host).flatMap((way) => {
      const rule = droppedBy(tables, 'forward', { ...webRequest, way });
      if (rule !== undefined) return [{ bridge: way.from, rule }];
      const back = droppedBy(tables, 'forward', { ...webReply, way: { from: way.to, to: way.from } });
      return back === undefined ? [] : [{ bridge: way.from, rule: back, isReply: true }];
    }),
  };
}

interface Published {
  readonly protocol: string;
  readonly publisher: string;
  readonly port: number;
  /** The destination port after translation. */
  readonly inner: number;
}

function dropsOf(objects: readonly NftObject[], ports: readonly Published[]): HostFacts['drops'] {
  if (objects.length === 0) return [];
  return ports.flatMap(({ protocol, port, inner, publisher }) => {
    const rule =
      droppedBy(objects, 'prerouting', { protocol, port }) ?? droppedBy(objects, 'forward', { protocol, port: inner });
    return rule === undefined ? [] : [{ protocol, port, publisher, reason: `dropped by ${rule}`, rule }];
  });
}
