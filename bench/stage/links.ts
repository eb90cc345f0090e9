/** Settings of the links between the hosts of a lab. */
import { execFileSync } from 'node:child_process';
import { NetworkNamespace, RouteSocket } from '@skein/netlink';
import type { Cluster } from '../../e2e/support/cluster.ts';

/** Linux's default limit for a link's segments (GSO_LEGACY_MAX_SIZE in linux/netdevice.h). */
export const defaultSegment = 65_536;

/** Runs a command in a network namespace. Text is split at spaces. */
export function runIn(namespace: string, command: string): void {
  execFileSync('nsenter', [`--net=${namespace}`, ...command.split(' ')], { stdio: 'pipe' });
}

/** Both ends of each host's veth pair. */
function endsOf({ lab }: Cluster): { namespace: string; link: string }[] {
  const underlay = lab.host('underlay').networkNamespace;
  return lab
    .hosts()
    .filter(({ name }) => name.startsWith('node'))
    .flatMap(({ name }) => [
      { namespace: lab.host(name).networkNamespace, link: 'eth0' },
      { namespace: underlay, link: `to-${name}` },
    ]);
}

/** Sets the largest TCP segment that the links carry whole. Before Linux 6.3, they always have the default. */
export function limitSegments(cluster: Cluster, gsoIpv4MaxSize: number): void {
  for (const { namespace, link } of endsOf(cluster)) {
    using host = NetworkNamespace.open(namespace);
    using route = RouteSocket.open(host);
    const found = route.links.get(link);
    if (found === undefined) throw new Error(`no ${link} in ${namespace}`);
    if (found.gsoIpv4MaxSize !== undefined) route.links.set(found.index, { gsoIpv4MaxSize });
  }
}

/**
 * Makes the links behave like cards without segmentation offload: the sender's kernel splits segments into frames, and
 * the receiver's merges them again (GRO). veth only merges frames if its peer has TSO off.
 * @returns an object whose disposal restores the defaults of veth.
 */
export function withoutOffload(cluster: Cluster): Disposable {
  const set = (offload: 'on' | 'off', gro: 'on' | 'off'): void => {
    for (const { namespace, link } of endsOf(cluster)) {
      const tunnels = `tx-udp_tnl-segmentation ${offload} tx-udp_tnl-csum-segmentation ${offload}`;
      runIn(namespace, `ethtool -K ${link} tso ${offload} ${tunnels} gro ${link === 'eth0' ? gro : 'off'}`);
    }
  };
  set('off', 'on');
  return { [Symbol.dispose]: () => set('on', 'off') };
}
