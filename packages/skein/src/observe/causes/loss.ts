/** Tells the loss of a long line from a fault. Pure. */
import type { HostFacts, TunnelFacts } from '../model/facts.ts';

/** Share of lost round trips between two hosts whose lines each lose 1 % in each direction. */
const toleratedShare = 0.04;
/** At most so many samples of such a line look like a worse one. */
const chance = 0.001;
/** A share that is worth a note, and the number below which a share says little. */
const noticeable = { share: 0.02, lost: 2 } as const;

export const losesSome = (burst: TunnelFacts['burst']): boolean =>
  burst !== undefined && burst.lost >= noticeable.lost && burst.lost > burst.sent * noticeable.share;

/** Whether chance cannot explain so many losses on a tolerated line. The Chernoff bound needs 3 of 3, 14 of 100, or 66 of 1,000. */
export function isHeavyLoss(lost: number, total: number): boolean {
  const share = Math.min(1, lost / total);
  if (!(share > toleratedShare)) return false;
  const term = (seen: number, expected: number): number => (seen === 0 ? 0 : seen * Math.log(seen / expected));
  const divergence = term(share, toleratedShare) + term(1 - share, 1 - toleratedShare);
  return Math.exp(-total * divergence) < chance;
}

/** @returns the names of the hosts at both ends of each tunnel that has lost a probe. */
export function lossyHosts(hosts: readonly HostFacts[]): Set<string> {
  const addresses = new Set(
    hosts.flatMap(({ node, tunnels = [] }) =>
      tunnels.flatMap(({ address, burst }) => (burst?.lost ? [node.dataPath, address] : [])),
    ),
  );
  return new Set(hosts.flatMap(({ node }) => (addresses.has(node.dataPath) ? node.hostname : [])));
}
