/** A *guest* is a job, or a task that only reads a volume or a path. It goes to the data of its *host*. */
import type { PlainWait } from '../../../base/containers/task-waits.ts';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { isJob, satisfiesPlacement } from '../model/tasks.ts';
import { hasRun } from './adoption.ts';
import { describeVolume, isPath, Kind, nodeList, Role } from './claims.ts';
import type { Inventories } from './copies.ts';
import { currentClaims, dataOf, kindOf, mountsOf, policyOf, type SlotSpec, stillWrites } from './data.ts';
import { contains } from './paths.ts';
import type { PlacedWith } from './users.ts';
import { nodesOf, type Source, whereIs } from './whereabouts.ts';

export interface Host {
  readonly volume: string;
  readonly nodeIds: readonly string[];
  /** `several`: the nodes have different data, and the guest must not pick one. */
  readonly origin: 'host' | 'several';
}

/** @returns the volumes and paths for which a slot goes to other services. */
export function hostsOf(
  tx: ReadTransaction,
  slot: SlotSpec,
  placed: PlacedWith = () => [],
  inventories?: Inventories,
): Host[] {
  const { service } = slot;
  return dataOf(tx, slot).flatMap(({ volume, role }) => {
    if (role === Role.WRITER) return [];
    const sources = whereIs(tx, { volume, asker: service, inventories, placed });
    return (sources.length > 0 && hostAmong(tx, slot, volume, sources, inventories)) || [];
  });
}

function hostAmong(
  tx: ReadTransaction,
  slot: SlotSpec,
  volume: string,
  sources: readonly Source[],
  inventories: Inventories | undefined,
): Host | undefined {
  const { service, spec } = slot;
  const own = currentClaims(tx, slot).find((claim) => claim.volume === volume);
  // Each job keeps the copy that only jobs have written.
  if (own?.role === Role.JOB && sources.every(({ role }) => role === Role.JOB)) return undefined;
  const at = (nodeIds: readonly string[]): Host => ({ volume, nodeIds, origin: 'host' });
  const holders = nodesOf(sources);
  const allowed = tx.list('node').flatMap((node) => (satisfiesPlacement(node, spec) ? node.id : []));
  const open = holders.filter((id) => allowed.includes(id));
  // The user may copy files to other hosts, such as certificates. A backup must not read those.
  const isBackup = isJob(service) && sources.some((source) => contains(source.volume, volume));
  if (isPath(volume) && !isBackup) {
    const filled = allowed.filter((id) => !['missing', 'empty'].includes(inventories?.get(id)?.paths?.[volume] ?? ''));
    const isFree = open.length === 0 || !sources.some((source) => stillWrites(tx, source));
    if (isFree && own && filled.includes(own.nodeId)) return at([own.nodeId]);
    if (open.length === 0 && filled.length > 0) return at(filled);
  }
  if (holders.length === 1) return at(holders);
  if (allowed.length === 1 && open.length === 1) return at(open);
  if (!isJob(service) && own && open.includes(own.nodeId)) return at([own.nodeId]);
  if (!isJob(service) && policyOf(tx, service) === 'follow') return at(open.length > 0 ? open : holders);
  return { volume, nodeIds: holders, origin: 'several' };
}

const missesData = (where: string, remedy: string): PlainWait => ({
  kind: 'data-elsewhere',
  detail: `${where}, so the task would miss data: ${remedy}`,
});

export const explainSeveral = (tx: ReadTransaction, { volume, nodeIds }: Omit<Host, 'origin'>): PlainWait =>
  missesData(
    `${describeVolume(volume)} has different files on ${nodeList(tx, nodeIds)}`,
    'choose one node with the constraint node.hostname==NAME, or run the service on each with a global mode',
  );

/** @returns why a guest cannot go to its host, whatever the state of the nodes is. */
export function obstacleOfHost(tx: ReadTransaction, { spec }: SlotSpec, host: Host): PlainWait | undefined {
  if (host.origin === 'several') return explainSeveral(tx, host);
  const nodes = host.nodeIds.map((id) => tx.get('node', id));
  if (nodes.some((node) => !node || satisfiesPlacement(node, spec))) return undefined;
  const move = isPath(host.volume) ? '' : `, or move the data with "skein volume move ${host.volume} NODE"`;
  return missesData(
    `${describeVolume(host.volume)} is on ${nodeList(tx, host.nodeIds)}`,
    `change its constraints (${spec?.placement?.constraints.join(', ')})${move}`,
  );
}

/** A path is meant as each host's own. @returns the first volume whose data is only on other nodes. */
function absentOn(tx: ReadTransaction, service: Service, nodeId: string): Omit<Host, 'origin'> | undefined {
  const mounts = policyOf(tx, service) === 'follow' ? [] : mountsOf(service.spec?.task);
  return mounts
    .filter((mount) => kindOf(tx, mount) === Kind.LOCAL && (mount.readOnly || isJob(service)))
    .map(({ source: volume }) => ({ volume, nodeIds: nodesOf(whereIs(tx, { volume, asker: service })) }))
    .find(({ nodeIds }) => nodeIds.length > 0 && !nodeIds.includes(nodeId));
}

/** A global job runs once for each copy of its data. @returns whether it leaves this node out. */
export const skipsNode = (tx: ReadTransaction, service: Service, nodeId: string): boolean =>
  isJob(service) &&
  absentOn(tx, service, nodeId) !== undefined &&
  tx.list('node').some((node) => satisfiesPlacement(node, service.spec?.task) && !absentOn(tx, service, node.id));

/** A service keeps the nodes on which it has run. @returns why a task of a global mode waits on its node. */
export function globalObstacle(tx: ReadTransaction, { serviceId, nodeId }: Task): PlainWait | undefined {
  const service = tx.get('service', serviceId);
  const absent = service && absentOn(tx, service, nodeId);
  if (!absent) return undefined;
  if (!isJob(service) && tx.tasksByNode(nodeId).some((task) => task.serviceId === serviceId && hasRun(task)))
    return undefined;
  return missesData(
    `volume ${absent.volume} is on ${nodeList(tx, absent.nodeIds)}`,
    'constrain the service to those nodes, use shared storage, or accept an empty volume with the label skein.volumes=follow',
  );
}
