/**
 * A restored store does not know the copies that are newer than its backup. So after a restore, each node is *unheard* until
 * it has listed its volumes or was removed. Meanwhile, only the user can declare a copy valid.
 */
import { hasFeature } from '../../../base/index.ts';
import type { Cluster } from '../../../base/swarmkit/gen/objects_pb.js';
import type { Inventory } from '../../rpc/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { isPath, nodeName } from './claims.ts';

/** @returns the entries of `Cluster.unheard` that still count. Nodes of dockerd and of 0.3.0 have no identities to tell. */
const entriesIn = (tx: ReadTransaction): string[] =>
  (tx.list('cluster')[0]?.unheard ?? []).filter((entry) =>
    hasFeature(tx.get('node', nodeOf(entry)) ?? {}, 'volume-identity'),
  );
const nodeOf = (entry: string): string => entry.replace(/\/.*/, '');
const covers = (entry: string, volume: string): boolean => !entry.includes('/') || entry.endsWith(`/${volume}`);

/** @returns the IDs of the nodes that have yet to tell about this volume, or about any. */
export const unheardNodes = (tx: ReadTransaction, volume?: string): string[] =>
  entriesIn(tx).flatMap((entry) => (volume === undefined || covers(entry, volume) ? nodeOf(entry) : []));

function write(tx: WriteTransaction, fields: Partial<Pick<Cluster, 'unheard' | 'chosenVolumes'>>): void {
  for (const cluster of tx.list('cluster')) tx.update('cluster', { ...cluster, ...fields });
}

export function beginRollCall(tx: WriteTransaction): void {
  write(tx, { unheard: tx.list('node').map(({ id }) => id), chosenVolumes: [] });
}

/** The node stays unheard for each volume whose disk is not mounted. */
export function noteAnswer(tx: WriteTransaction, nodeId: string, { missingDisks = {} }: Inventory): void {
  const before = entriesIn(tx);
  const missing = Object.keys(missingDisks).filter((volume) => !isPath(volume));
  const unheard = before.flatMap((entry) =>
    nodeOf(entry) === nodeId
      ? missing.flatMap((volume) => (covers(entry, volume) ? `${nodeId}/${volume}` : []))
      : entry,
  );
  if (unheard.join() !== before.join()) write(tx, { unheard });
}

export function noteChoice(tx: WriteTransaction, volumes: readonly string[]): void {
  const chosen = tx.list('cluster')[0]?.chosenVolumes ?? [];
  if (unheardNodes(tx).length > 0) write(tx, { chosenVolumes: [...new Set([...chosen, ...volumes])] });
}

/** @returns why no copy of the volume can be trusted yet, or undefined. */
export function rollCallObstacle(tx: ReadTransaction, volume: string): string | undefined {
  const [first, ...others] = unheardNodes(tx, volume).map((id) => nodeName(tx, id));
  if (first === undefined || tx.list('cluster')[0]?.chosenVolumes.includes(volume)) return undefined;
  const more = others.length > 0 ? ` and ${others.length} more` : '';
  return `volume ${volume} may have a newer copy on a node or disk that has been away since the restore or recovery of the managers (${first}${more}): start that node with its disks, or run "skein node rm" if it is lost for good. To go on without it: "skein volume assign ${volume} NODE"`;
}
