/** The release whose defaults a swarm has. */
import { type DefaultName, releaseHas } from '../../base/defaults.ts';
import type { ReadTransaction } from '../store/index.ts';

/** Managers of 0.4.0 read these fields, so they hold the values in force. */
const fields = { volumes: 'waitsForVolumes', 'remote-containers': 'answersForTasks' } as const;
const hasField = (name: string): name is keyof typeof fields => name in fields;

/** A swarm without a recorded release has no default of 0.5.0 or later. */
export function hasDefault(tx: ReadTransaction, name: DefaultName<'swarm'>): boolean {
  const [cluster] = tx.list('cluster');
  return hasField(name) ? (cluster?.[fields[name]] ?? false) : releaseHas(cluster?.defaultsRelease ?? '', name);
}

/** @returns the fields of a new cluster with the defaults of `release`. */
export const clusterDefaults = (release: string) => ({
  defaultsRelease: release,
  waitsForVolumes: releaseHas(release, 'volumes'),
  answersForTasks: releaseHas(release, 'remote-containers'),
});
