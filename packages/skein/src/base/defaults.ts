/** The defaults that releases have changed. A swarm or host keeps those of its release until the user adopts others. */
import { naturalOrder } from './text/natural-order.ts';

export interface Default {
  /** A host's default with the name of a key of daemon.json yields to that key. */
  readonly name: string;
  /** The first release in which new swarms and hosts have it. */
  readonly release: string;
  /** Managers decide by a swarm's default, and each daemon by a host's. */
  readonly scope: 'swarm' | 'host';
  /** The default's effect, as a sentence without the full stop. */
  readonly change: string;
  /** The default may delete data, or take something from a running tool. Users have to confirm this text. */
  readonly risk?: string;
  /** The words for off and on, if its setting has others. */
  readonly words?: readonly [off: string, on: string];
  /** `skein migrate` leaves it on. */
  readonly isMigrated?: true;
}

/** Oldest first. A released row never changes its name or release. */
const table = [
  {
    name: 'disk-cleanup',
    release: '0.3.0',
    scope: 'host',
    change: 'A node frees space when its disk is almost full',
    risk: 'It deletes build cache, and unused images that a registry has',
  },
  {
    name: 'log-rotation',
    release: '0.3.0',
    scope: 'host',
    change: "A new container's json-file log is limited, unless it has max-size",
    risk: 'It deletes the oldest lines beyond 5 files of 20 MB',
  },
  {
    name: 'flow-cache',
    release: '0.3.0',
    scope: 'host',
    change: 'Busy TCP connections of published ports bypass the firewall for 100 ms at a time',
    risk: "Your firewall's counters, quotas and rate limits see only a sample of their packets",
  },
  {
    name: 'check-binds',
    release: '0.3.0',
    scope: 'host',
    change: 'As with dockerd, a bind of the data root needs the propagation rslave or rshared',
    risk: 'A new standalone container with another propagation is refused',
  },
  {
    name: 'limit-docker-socket',
    release: '0.4.0',
    scope: 'host',
    change: "/run/docker.sock serves only Docker's routes",
    risk: 'A tool that calls routes below /skein there needs /run/skein.sock for its next connection',
    isMigrated: true,
  },
  {
    name: 'report-as-docker',
    release: '0.4.0',
    scope: 'host',
    change: "Other programs see Docker's version, and the names and files that monitors look for",
    isMigrated: true,
  },
  {
    name: 'volumes',
    words: ['follow', 'wait'],
    release: '0.4.0',
    scope: 'swarm',
    change: 'A task waits for the node of its volumes, and is their only writer',
    risk: 'A service with data no longer fails over to an empty volume, and ignores start-first',
  },
  {
    name: 'remote-containers',
    release: '0.4.0',
    scope: 'swarm',
    change: 'Managers answer logs, exec, inspect, stats, top and cp for tasks on other nodes',
    risk: "The clients of a manager's socket proxy reach those containers, too",
  },
  {
    name: 'wait',
    release: '0.5.0',
    scope: 'swarm',
    change: 'A service keeps its name without a task, and new connections wait up to 30 s for a task that listens',
    risk: 'Clients that expect a quick refusal wait for their own timeout, and new tasks get more health checks',
  },
  {
    name: 'image-first',
    release: '0.5.0',
    scope: 'swarm',
    change: 'A task stops only when a node has the image of its successor, and a single replica gets a spare image',
    risk: "An update that no node can run fails at once, and one more node gets a single replica's image and registry login",
  },
  {
    name: 'shared-pulls',
    release: '0.5.0',
    scope: 'swarm',
    change: "One node pulls a service's image from the registry, and the others get it from that node",
  },
  {
    name: 'planned-work',
    release: '0.5.0',
    scope: 'swarm',
    change:
      'A host that shuts down first moves its tasks without data, and a rebalancing moves one task at a time and no single replica that you do not name',
    risk: 'A shutdown takes up to 30 s longer, and a rebalancing takes longer, too',
  },
  {
    name: 'one-writer',
    release: '0.5.0',
    scope: 'swarm',
    change:
      'With wait, a bind mount and a volume with driver options have one writer on each node, as other volumes do',
    risk: 'A further replica or service that would write to such a directory goes to another node, or waits',
  },
  {
    name: 'released-images',
    release: '0.5.0',
    scope: 'swarm',
    change: 'With --compose, a service with image and build runs an existing image that no deployment has built',
    risk: 'A new service needs --build or pull_policy to be built, if its image exists already',
  },
  {
    name: 'peer-address',
    release: '0.5.0',
    scope: 'swarm',
    change:
      'With --compose, servers see a new service with one replica under its virtual IP, so they can trust its name',
    risk: 'A server that trusts such a service as tasks.NAME has to trust NAME instead',
  },
] as const satisfies readonly Default[];

export type DefaultName<Scope = Default['scope']> = Extract<(typeof table)[number], { scope: Scope }>['name'];

export const defaults: readonly (Default & { readonly name: DefaultName })[] = table;

export const hostDefaults = table.filter((row) => row.scope === 'host');
export const swarmDefaults = table.filter((row) => row.scope === 'swarm');
export const wordOf = ({ words = ['off', 'on'] }: Default, isOn: boolean): string => words[isOn ? 1 : 0];

/** Stands in for a release on hosts and in swarms that came from dockerd. */
export const migrated = 'migrated';
/** The releases that can be adopted, oldest first. */
export const defaultReleases = ['0.2.0', migrated, ...new Set(defaults.map(({ release }) => release))];
export const newestDefaults = defaultReleases.at(-1) ?? '';

/** @param release may be later than this build, after a downgrade. '' has no defaults. */
export function releaseHas(release: string, name: DefaultName): boolean {
  const row = defaults.find((each) => each.name === name);
  if (row === undefined || release === migrated) return row?.isMigrated ?? false;
  return naturalOrder(release, row.release) >= 0;
}
