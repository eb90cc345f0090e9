/** docs/operations/managers.md: only a host's daemon tells its new address, and only a daemon hears it. */
import type { Host } from '../host.ts';
import type { Finding } from '../verdicts.ts';
import type { World } from '../world.ts';
import { livingPeers } from './peers.ts';

/** Two daemons meet within the first time once they can. They have each other's records within the second. */
export const [meetingMs, syncMs] = [15_000, 5_000];

/** One host has a new address, which the other does not know yet. */
interface Gap {
  readonly moved: Host;
  readonly other: Host;
  /** The two could not meet directly, and now need a third host. */
  needsThird: boolean;
  lastOpen: number;
}

const isAway = (host: Host, withinMs: number): boolean => host.troubledMs(withinMs, 'away', 'restart') > 0;

export class NewAddresses {
  readonly #world: World;
  readonly #addresses = new Map<Host, string>();
  readonly #movedHosts = new Set<Host>();
  #gaps: Gap[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  everySecond(): void {
    const { hosts, now } = this.#world;
    for (const moved of hosts) {
      const { address } = moved.machine;
      if ((this.#addresses.get(moved) ?? address) !== address) {
        this.#movedHosts.add(moved);
        for (const other of hosts.filter((each) => each !== moved))
          this.#gaps.push({ moved, other, needsThird: false, lastOpen: now });
      }
      this.#addresses.set(moved, address);
    }
    for (const gap of this.#gaps) {
      const { moved, other } = gap;
      if (livingPeers(other).some(({ address }) => address.startsWith(`${moved.machine.address}:`))) continue;
      gap.lastOpen = now;
      gap.needsThird ||=
        isAway(moved, 0) || isAway(other, 0) || this.#gaps.some((each) => each.moved === other && each.other === moved);
    }
    this.#gaps = this.#gaps.filter(({ lastOpen }) => lastOpen > now - syncMs);
  }

  /** @returns why one of two hosts may still send to the other's former address. */
  whyApart(...hosts: [Host, Host]): Finding {
    const gaps = this.#gaps.filter(({ moved, other }) => hosts.includes(moved) && hosts.includes(other));
    if (gaps.length === 0) return false;
    if (hosts.some((host) => isAway(host, meetingMs))) return 'a daemon is away that has to tell or hear a new address';
    const stayed = this.#world.managers().filter((host) => !this.#movedHosts.has(host));
    const isCutOff = gaps.some(({ needsThird }) => needsThird) && stayed.every((host) => host.hasFault(meetingMs));
    return isCutOff && 'a host has missed a new address, and each manager that stayed has a fault';
  }
}
