/** Each daemon has a new name in the gossip. Its former names end soon, and at rest all daemons know each other. */
import type { Host } from '../host.ts';
import type { Rule, World } from '../world.ts';

const limitMs = 5_000;

const reportOf = ({ daemon }: Host) => daemon?.view()?.report();
export const livingPeers = (host: Host) => reportOf(host)?.peers.filter(({ state }) => state === 'alive') ?? [];

export function wrongPeers({ hosts }: World, host: Host): string | undefined {
  const known = livingPeers(host).map(({ name }) => name);
  const others = hosts.filter((each) => each !== host).map((each) => reportOf(each)?.nodeName);
  return known.sort().join() === others.sort().join() ? undefined : `has the peers ${known}, not ${others}`;
}

export function formerNames(world: World): Rule {
  /** Former names end when the newest one answers, so both daemons have to be in the gossip. */
  const lastOut = new Map<Host, number>();
  const owners = new Map<string, Host>();
  const isWell = (host: Host): boolean => !host.hasFault(limitMs) && (lastOut.get(host) ?? 0) < world.now - limitMs;
  return {
    everySecond() {
      for (const host of world.hosts) {
        const name = reportOf(host)?.nodeName;
        if (name === undefined || !owners.has(name)) lastOut.set(host, world.now);
        if (name !== undefined) owners.set(name, host);
      }
      for (const host of world.hosts.filter(reportOf))
        for (const other of world.hosts.filter((each) => each !== host && reportOf(each))) {
          // A suspect keeps its records.
          const peers = reportOf(host)?.peers.filter(({ state }) => state === 'alive' || state === 'suspect') ?? [];
          // Nobody answers at a former address. The failure detector ends the names there, as `wrongPeers` checks.
          const addresses = peers
            .filter(
              ({ name, address }) => owners.get(name) === other && address.startsWith(`${other.machine.address}:`),
            )
            .map(({ address }) => address);
          const isShared = addresses.some((shared) => peers.filter(({ address }) => address === shared).length > 1);
          // Later seconds are checked, but would be cases only in name.
          if (!isShared && (lastOut.get(other) ?? 0) < world.now - 6 * limitMs) continue;
          const excuse =
            !(isWell(host) && isWell(other)) && 'one of the two daemons has had a fault within five seconds';
          world.judge('names', isShared && `${host.name} has two living names of ${other.name}`, excuse);
        }
    },
  };
}
