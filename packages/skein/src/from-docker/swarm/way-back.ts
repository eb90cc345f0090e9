/** Finds the parts of a swarm that a Docker manager would break, or would silently stop protecting. */
import { isIPv6 } from 'node:net';
import { findLabel } from '../../base/labels/index.ts';
import { unlockKeyOf } from '../../swarm/manager/index.ts';
import type { SwarmObjects } from './state.ts';

export const wireguardRefusal =
  'the swarm uses WireGuard, which dockerd does not have: create a new swarm with dockerd';

function isHarmfulToIgnore(key: string, value: string | undefined): boolean {
  const dockerd = findLabel(key)?.dockerd;
  // The author of a mistyped key also expects protection.
  if (dockerd === undefined) return /^skein\.(?:policy|publish)\./.test(key);
  return typeof dockerd === 'object' ? dockerd.harmfulValue === value : dockerd === 'harmful';
}

/** @returns a sentence with the remedy for each. */
export function unsupportedByDocker({ clusters, networks, services }: SwarmObjects): string[] {
  const found: string[] = [];
  const checkLabels = (owner: string, labels: Readonly<Record<string, string>> = {}): void => {
    const names = Object.keys(labels).filter((name) => isHarmfulToIgnore(name, labels[name]));
    if (names.length > 0) found.push(`dockerd would ignore ${names.join(', ')} of ${owner}: remove the label first`);
  };
  if (clusters.some((cluster) => unlockKeyOf(cluster)?.isKnown === false))
    found.push(
      'dockerd would lock the swarm with a key that nobody has read: save what "docker swarm unlock-key" shows',
    );
  for (const { spec, ipam } of networks) {
    const owner = `network ${spec?.annotations?.name}`;
    checkLabels(owner, spec?.annotations?.labels);
    if (ipam?.configs.some(({ subnet }) => isIPv6(subnet.split('/')[0] ?? '')))
      found.push(`dockerd assigns no IPv6 addresses on ${owner}: create it again without --ipv6`);
  }
  for (const { spec } of services) {
    const runtime = spec?.task?.runtime;
    const ofContainer = runtime?.case === 'container' ? runtime.value.labels : {};
    checkLabels(`service ${spec?.annotations?.name}`, { ...spec?.annotations?.labels, ...ofContainer });
  }
  return found;
}
