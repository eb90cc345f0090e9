/** Each daemon has a new name in the gossip. Its former names end soon, and at rest all daemons know each other. */
import type { Host } from '../host.ts';
import type { Rule, World } from '../world.ts';

const limitMs = 5_000;

const reportOf = ({ daemon }: Host) => daemon?.view()?.report();
const livingPeers = (host: Host) => reportOf(host)?.peers.filter(({ state }) => state === 'alive') ?? [];

export function wrongPeers({ hosts }: World, host: Host): string | undefined {
  const known = livingPeers(host).map(({ name }) => name);
  const others = hosts.filter((each) => each !== host).map((each) => reportOf(each)?.nodeName);
  return known.sort().join() === others.sort().join() ? undefined : `has the peers ${known}, not ${others}`;
}

export function formerNames(world: World): Rule {
  /** Former names end when the newest one answers, and a daemon may have to wait for its session first. */
  let completeSince = 0;
  return {
    everySecond() {
      if (!world.hosts.every(reportOf)) completeSince = world.now;
      if (!world.isCalm(limitMs) || world.now - completeSince < limitMs) return;
      for (const host of world.hosts) {
        const addresses = livingPeers(host).map(({ address }) => address);
        const shared = addresses.find((address, index) => addresses.indexOf(address) !== index);
        world.check('the former names of a daemon end', shared && `${host.name} has two living peers at ${shared}`);
      }
    },
  };
}
