/** Chooses each host's address and the data path, from the probes that arrived. Pure. */
import { isIP } from 'node:net';
import { isPrivate } from '../../../base/network/private.ts';

export type DataPath = 'vxlan' | 'wireguard';

export interface Peer {
  readonly name: string;
  /** A manager has only the one that it advertises. */
  readonly addresses: readonly string[];
  /** Set if it is a manager already. */
  readonly managerPort?: number;
  /** False for a manager without an ssh address. */
  readonly canSend: boolean;
}

export interface Probe {
  readonly from: string;
  readonly to: string;
  readonly address: string;
  /** Such as `2377/tcp`. */
  readonly port: string;
}

/** The choices of the user or of the existing swarm. */
export interface Wish {
  /** Undefined if nobody has chosen, and a host lacks WireGuard. */
  readonly dataPath: DataPath | undefined;
  readonly dataPort: number;
}

export interface Network {
  readonly dataPath: DataPath;
  /** By host. A host that nobody could probe has none, and its daemon chooses. */
  readonly addresses: ReadonlyMap<string, string>;
  readonly obstacles: readonly string[];
}

export const managerPort = 2377;
export const defaultDataPort = 4789;
const gossipPorts = ['7946/tcp', '7946/udp'];

/** @returns the ports of a host. Without a data path, those of both. */
export function portsOf({ dataPath, dataPort }: Wish, peer?: Peer): string[] {
  const ports = [`${peer?.managerPort ?? managerPort}/tcp`, ...(dataPath === 'wireguard' ? [] : gossipPorts)];
  // A running daemon does not report datagrams. The doctor checks those later.
  return peer?.managerPort ? ports.filter((port) => port.endsWith('tcp')) : [...ports, `${dataPort}/udp`];
}

export function probesBetween(peers: readonly Peer[], wish: Wish): Probe[] {
  return peers.flatMap((to) =>
    peers
      .filter((from) => from !== to && from.canSend && !(from.managerPort && to.managerPort))
      .flatMap((from) =>
        to.addresses.flatMap((address) =>
          portsOf(wish, to).map((port) => ({ from: from.name, to: to.name, address, port })),
        ),
      ),
  );
}

interface Option {
  readonly dataPath: DataPath;
  readonly admits: (address: string) => boolean;
}

/** @returns the best one first. Unless the user asks for it, plaintext stays in private networks. */
function optionsFor(peers: readonly Peer[], { dataPath }: Wish): Option[] {
  // A single host cannot show that its private network leads to later hosts.
  const isAloneInPublic = peers.length === 1 && !peers[0]?.addresses.every(isPrivate);
  const families = [4, 6];
  const inside = (isAloneInPublic ? [] : families).map((family) => ({
    dataPath: dataPath ?? 'vxlan',
    admits: (address: string) => isIP(address) === family && isPrivate(address),
  }));
  const anywhere = families.map((family) => ({
    dataPath: dataPath ?? 'wireguard',
    admits: (address: string) => isIP(address) === family,
  }));
  return [...inside, ...anywhere].filter(({ admits }) => peers.every(({ addresses }) => addresses.some(admits)));
}

export function chooseNetwork(
  peers: readonly Peer[],
  wish: Wish,
  probes: readonly Probe[],
  arrived: ReadonlySet<Probe>,
): Network {
  const outcomes = optionsFor(peers, wish).map(({ dataPath, admits }) => {
    const hosts = peers.map((peer) => {
      const ports = portsOf({ ...wish, dataPath }, peer);
      const needed = probes.filter(({ to, port }) => to === peer.name && ports.includes(port));
      return bestAddress(peer, peer.addresses.filter(admits), needed, arrived);
    });
    return { dataPath, hosts, unreached: hosts.filter(({ isReached }) => !isReached).length };
  });
  // A network that connects the hosts is chosen even with closed ports, so that a firewall does not decide the data path.
  const [chosen] = outcomes.toSorted((a, b) => a.unreached - b.unreached);
  if (!chosen) {
    const lists = peers.map(({ name, addresses }) => `${name} has ${addresses.join(', ') || 'none'}`);
    const obstacles = [`all hosts need an IPv4 address, or all an IPv6 address: ${lists.join('; ')}`];
    return { dataPath: wish.dataPath ?? 'wireguard', addresses: new Map(), obstacles };
  }
  const { dataPath, hosts } = chosen;
  const closed = hosts.flatMap(closedPorts);
  const known = hosts.filter(({ isProbed }) => isProbed || peers.length === 1);
  return {
    dataPath,
    addresses: new Map(known.map(({ peer, address }) => [peer.name, address])),
    obstacles: closed.length > 0 ? [[...closed, remedy({ ...wish, dataPath })].join('\n')] : [],
  };
}

interface Reach {
  readonly peer: Peer;
  readonly address: string;
  readonly lost: readonly Probe[];
  readonly isProbed: boolean;
  /** Whether something has arrived from each sender. */
  readonly isReached: boolean;
}

function bestAddress(peer: Peer, addresses: string[], needed: Probe[], arrived: ReadonlySet<Probe>): Reach {
  const reaches = addresses.map((address) => {
    const sent = needed.filter((probe) => probe.address === address);
    const heard = new Set(sent.filter((probe) => arrived.has(probe)).map(({ from }) => from));
    const lost = sent.filter((probe) => !arrived.has(probe));
    return { peer, address, lost, isProbed: sent.length > 0, isReached: sent.every(({ from }) => heard.has(from)) };
  });
  // Among equals, a public address also serves later hosts.
  const cost = ({ lost, address }: Reach): number => 2 * lost.length + Number(isPrivate(address));
  return reaches.reduce((best, next) => (cost(next) < cost(best) ? next : best));
}

function closedPorts({ peer, address, lost, isReached }: Reach): string[] {
  const others = isReached ? [] : peer.addresses.filter((each) => each !== address);
  const tried = others.length > 0 ? ` (also tried: ${others.join(', ')})` : '';
  return [...Map.groupBy(lost, ({ from }) => from)].map(
    ([from, probes]) =>
      `${from} does not reach ${peer.name} at ${address} on ${probes.map(({ port }) => port).join(', ')}${tried}`,
  );
}

const remedy = (wish: Wish): string =>
  `Open ${portsOf(wish).join(', ')} between the hosts, in their firewalls and in the provider's.`;
