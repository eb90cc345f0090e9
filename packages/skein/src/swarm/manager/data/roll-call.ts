/**
 * A restored store does not know the copies that are newer than its backup. So after a restore, each node is *unheard* until
 * it has listed its volumes or was removed. Meanwhile, only the user can declare a copy valid.
 *
 * A node that joined after the backup is *forgotten*. It still calls, and is refused. It counts as unheard from then on,
 * until its host has joined again or the user has removed it.
 */
import { hasFeature } from '../../../base/index.ts';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import type { Inventory } from '../../rpc/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { changeRestore, restoreIn } from '../model/restore.ts';
import { isPath, nodeName } from './claims.ts';

/** One entry stops the tasks, and the other nodes call again. */
const maximumForgotten = 100;

const forgottenIn = (tx: ReadTransaction): [id: string, hostname: string][] =>
  Object.entries(restoreIn(tx).forgottenNodes);

/** A host that joins again gets another ID. */
const isHostOf = (node: Node | undefined, hostname: string): boolean => node?.description?.hostname === hostname;

/** @returns the entries of `Restore.unheard` that still count. Nodes of dockerd and of 0.3.0 have no identities to tell. */
function entriesIn(tx: ReadTransaction): string[] {
  const rejoined = forgottenIn(tx).flatMap(([, name]) => tx.list('node').filter((node) => isHostOf(node, name)));
  return [...new Set([...restoreIn(tx).unheard, ...rejoined.map(({ id }) => id)])].filter((entry) =>
    hasFeature(tx.get('node', nodeOf(entry)) ?? {}, 'volume-identity'),
  );
}
const nodeOf = (entry: string): string => entry.replace(/\/.*/, '');
const covers = (entry: string, volume: string): boolean => !entry.includes('/') || entry.endsWith(`/${volume}`);

/** @returns the IDs of the nodes that have yet to tell about this volume, or about any. */
export const unheardNodes = (tx: ReadTransaction, volume?: string): string[] =>
  entriesIn(tx).flatMap((entry) => (volume === undefined || covers(entry, volume) ? nodeOf(entry) : []));

export function beginRollCall(tx: WriteTransaction): void {
  changeRestore(tx, { unheard: tx.list('node').map(({ id }) => id), chosenVolumes: [], awaitsForgottenNodes: true });
}

export const awaitsForgottenNodes = (tx: ReadTransaction): boolean => restoreIn(tx).awaitsForgottenNodes;
export const endWaitForForgottenNodes = (tx: WriteTransaction): void =>
  changeRestore(tx, { awaitsForgottenNodes: false });

/** A node that the store lacks has called with a certificate of this swarm. */
export function noteForgottenNode(tx: WriteTransaction, id: string, description: Node['description']): void {
  const [cluster] = tx.list('cluster');
  const { forgottenNodes } = restoreIn(tx);
  if (!cluster || Object.hasOwn(cluster.blacklistedCertificates, id) || Object.hasOwn(forgottenNodes, id)) return;
  if (!description || !hasFeature({ description }, 'volume-identity') || forgottenIn(tx).length >= maximumForgotten)
    return;
  changeRestore(tx, { forgottenNodes: { ...forgottenNodes, [id]: description.hostname || id } });
}

/** @param reference an ID or a host name. @returns the IDs of the forgotten nodes that no task waits for any more. */
export function dropForgottenNodes(tx: WriteTransaction, reference: string | undefined): string[] {
  const { dropped = [], kept = [] } = Object.groupBy(forgottenIn(tx), (entry) =>
    entry.some((each) => each === reference) ? 'dropped' : 'kept',
  );
  if (dropped.length > 0) changeRestore(tx, { forgottenNodes: Object.fromEntries(kept) });
  return dropped.map(([id]) => id);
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
  if (unheard.join() !== before.join()) changeRestore(tx, { unheard });
  dropForgottenNodes(tx, tx.get('node', nodeId)?.description?.hostname);
}

export function noteChoice(tx: WriteTransaction, volumes: readonly string[]): void {
  const chosen = restoreIn(tx).chosenVolumes;
  const isOn = unheardNodes(tx).length + forgottenIn(tx).length > 0 || awaitsForgottenNodes(tx);
  if (isOn) changeRestore(tx, { chosenVolumes: [...new Set([...chosen, ...volumes])] });
}

/** @returns why no copy of the volume can be trusted yet, or undefined. */
export function rollCallObstacle(tx: ReadTransaction, volume: string): string | undefined {
  if (restoreIn(tx).chosenVolumes.includes(volume)) return undefined;
  const doubt = `volume ${volume} may have a newer copy on a node`;
  const otherwise = `To go on without it: "skein volume assign ${volume} NODE"`;
  const [first, ...others] = unheardNodes(tx, volume).map((id) => nodeName(tx, id));
  const more = others.length > 0 ? ` and ${others.length} more` : '';
  if (first !== undefined)
    return `${doubt} or disk that has been away since the restore or recovery of the managers (${first}${more}): start that node with its disks, or run "skein node rm" if it is lost for good. ${otherwise}`;
  const [[, forgotten] = []] = forgottenIn(tx);
  if (forgotten !== undefined)
    return `${doubt} that joined after the backup of the managers (${forgotten}): make it leave and join again, or run "skein node rm ${forgotten}" to give its data up. ${otherwise}`;
  return awaitsForgottenNodes(tx)
    ? `${doubt} that joined after the backup: waiting a moment for such nodes to call`
    : undefined;
}
