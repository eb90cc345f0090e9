/** The release whose defaults a swarm has. */
import { type DefaultName, defaultReleases, releaseHas } from '../../base/defaults.ts';
import { SkeinError } from '../../base/index.ts';
import { announcedDefaults } from '../../base/swarmkit/features.ts';
import { NodeRole } from '../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, Store, WriteTransaction } from '../store/index.ts';
import { createdMs } from './tasks.ts';

/** `swarm update` can set these. Managers of 0.4.0 read the fields, so they hold the values in force. */
const fields = { volumes: 'waitsForVolumes', 'remote-containers': 'answersForTasks' } as const;
type Settable = keyof typeof fields;
const isSettable = (name: string): name is Settable => name in fields;
const settable = Object.keys(fields).filter(isSettable);
/** The last release that recorded none. */
const lastUnrecorded = '0.4.0';

/** A swarm without a recorded release has no default of 0.5.0 or later. */
export function hasDefault(tx: ReadTransaction, name: DefaultName<'swarm'>): boolean {
  const [cluster] = tx.list('cluster');
  return isSettable(name) ? (cluster?.[fields[name]] ?? false) : releaseHas(cluster?.defaultsRelease ?? '', name);
}

/** @returns the fields of a new cluster with the defaults of `release`. */
export const clusterDefaults = (release: string) => ({
  defaultsRelease: release,
  waitsForVolumes: releaseHas(release, 'volumes'),
  answersForTasks: releaseHas(release, 'remote-containers'),
});

/** Without a record, the swarm is as old as the host that has been in it longest. Later ones may bring any release. */
export function defaultsRelease(tx: ReadTransaction): string {
  const recorded = tx.list('cluster')[0]?.defaultsRelease;
  if (recorded) return recorded;
  const nodes = tx.list('node').toSorted((a, b) => createdMs(a) - createdMs(b));
  const first = nodes.map((node) => node.defaultsRelease || announcedDefaults(node)).find(Boolean);
  return defaultReleases.find((release) => release === first || release === lastUnrecorded) ?? lastUnrecorded;
}

/** 0.4.0 does not record a choice, which then shows only if the value is not the default. */
export function isChosen(tx: ReadTransaction, name: DefaultName<'swarm'>): boolean {
  if (tx.list('cluster')[0]?.chosenDefaults.includes(name)) return true;
  return isSettable(name) && hasDefault(tx, name) !== releaseHas(defaultsRelease(tx), name);
}

/** Sets a value that no adoption changes. */
export function choose(tx: WriteTransaction, name: Settable, isOn: boolean): void {
  for (const cluster of tx.list('cluster')) {
    const chosenDefaults = [...new Set([...cluster.chosenDefaults, name])];
    tx.update('cluster', { ...cluster, [fields[name]]: isOn, chosenDefaults });
  }
}

function requireUpgraded(tx: ReadTransaction): void {
  const old = tx.list('node').filter((node) => node.role === NodeRole.MANAGER && !announcedDefaults(node));
  const names = old.map(({ id, description }) => description?.hostname || id).join(', ');
  if (names) throw new SkeinError('FailedPrecondition', `upgrade all managers first: ${names} cannot adopt defaults`);
}

/** Each node takes the release from its object. @throws SkeinError FailedPrecondition if a manager would ignore it. */
export function adoptDefaults(store: Pick<Store, 'view' | 'update'>, release: string): void {
  // Before the write, which a follower would pass on to a leader that does not know the request.
  store.view(requireUpgraded);
  store.update((tx) => record(tx, release));
}

function record(tx: WriteTransaction, release: string): void {
  const chosenDefaults = settable.filter((name) => isChosen(tx, name));
  for (const cluster of tx.list('cluster')) {
    const next = { ...cluster, ...clusterDefaults(release) };
    for (const name of chosenDefaults) next[fields[name]] = cluster[fields[name]];
    tx.update('cluster', { ...next, chosenDefaults: [...new Set([...cluster.chosenDefaults, ...chosenDefaults])] });
  }
  for (const node of tx.list('node'))
    if (node.defaultsRelease !== release) tx.update('node', { ...node, defaultsRelease: release });
}
