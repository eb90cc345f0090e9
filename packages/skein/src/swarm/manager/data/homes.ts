/** Finds the nodes that have a slot's data. */
import type { PlainWait } from '../../../base/containers/task-waits.ts';
import { stackLabel } from '../../../base/policy/index.ts';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { isDown, isJob, isOnNode, satisfiesPlacement } from '../model/tasks.ts';
import { askUser, decision } from './cases.ts';
import { claimsIn, describeVolume, isPath, isStale, kinds, nodeList, nodeName, Role } from './claims.ts';
import { type Copy, copiesOf, type Inventories } from './copies.ts';
import {
  bindsOf,
  currentClaims,
  dataOf,
  mountsOf,
  type SlotSpec,
  serviceName,
  shares,
  stackOf,
  stillWrites,
  ties,
} from './data.ts';
import { fellowWriters, nodesOfFellows, sharedWith } from './fellows.ts';
import { explainSeveral, type Host, hostsOf } from './guests.ts';
import { nodesWithServer, onServers } from './servers.ts';
import { isSlot, nodesOfFormerName, type PlacedWith, type User, usersOf } from './users.ts';

/** A volume, and the nodes whose copy a slot may use. */
export interface Home {
  readonly volume: string;
  readonly nodeIds: readonly string[];
  /**
   * - `host`, `several`: other services write it, and the slot is their guest
   * - `own`: the slot has used it
   * - `known`: other slots have
   * - `found`: only the nodes know of it
   * - `server`: the nodes have mounted it from shared storage
   * - `preferred`: the slot loses nothing elsewhere, for example because the copy is empty
   */
  readonly origin: Host['origin'] | 'own' | 'known' | 'found' | 'server' | 'preferred';
}

/** @returns the volumes and paths that decide about a slot's node. */
export function volumesOf(tx: ReadTransaction, slot: SlotSpec): string[] {
  const own = dataOf(tx, slot).map(({ volume }) => volume);
  const hasNode = currentClaims(tx, slot).some((claim) => own.includes(claim.volume));
  // A project's files are often on one node only. Elsewhere the task would fail, and its new volumes would keep it there.
  const paths = isJob(slot.service) || (shares(slot.service) && !hasNode) ? bindsOf(slot) : [];
  return [...new Set([...own, ...(hasNode ? [] : sharedWith(tx, slot.service)), ...paths, ...onServers(tx, slot)])];
}

export function ownHome(tx: ReadTransaction, slot: SlotSpec, volume: string): Home | undefined {
  const claim = currentClaims(tx, slot).find((each) => each.volume === volume);
  return claim && { volume, nodeIds: [claim.nodeId], origin: 'own' };
}

/** @param hosts of `hostsOf`, which come first. @returns no home for a volume that is new. */
export function homesOf(
  tx: ReadTransaction,
  slot: SlotSpec,
  inventories: Inventories,
  placed: PlacedWith = () => [],
  hosts = hostsOf(tx, slot, placed, inventories),
): Home[] {
  const others = volumesOf(tx, slot).filter((volume) => !hosts.some((host) => host.volume === volume));
  const [volume, suiting] = [others[0], nodesOfFellows(tx, slot.service)];
  return [
    ...hosts,
    ...(volume && suiting ? [{ volume, nodeIds: suiting, origin: 'preferred' as const }] : []),
    ...others.flatMap((volume) => {
      const users = (): User[] => usersOf(tx, volume, placed);
      // Two tasks of a slot that fail over at once go to the same new copy.
      const twin = placed(volume).find((user) => isSlot(user, slot) && isFailingOver(tx, user, volume));
      if (twin) return { volume, nodeIds: [twin.nodeId], origin: 'own' as const };
      // A path that the slot now only reads holds no data of its own, and a server ties it to no node.
      const own = dataOf(tx, slot).some((datum) => datum.volume === volume) ? ownHome(tx, slot, volume) : undefined;
      const nodeIds = own ? undefined : nodesWithServer(tx, slot, volume, inventories);
      if (nodeIds) return { volume, nodeIds, origin: 'server' as const };
      return own ?? (isPath(volume) ? ofPath : inherited)(tx, slot, volume, inventories, users());
    }),
  ];
}

/** @returns whether a placed task has been told to make a copy that outranks all claims of its slot. */
const isFailingOver = (tx: ReadTransaction, { service, slot, expected }: User, volume: string): boolean =>
  claimsIn(tx)
    .ofSlot(service, slot)
    .every((claim) => claim.volume !== volume || claim.generation < (expected?.generation ?? 0));

/** What a slot without a claim knows about a volume. The lists hold node IDs. */
interface Heritage {
  readonly volume: string;
  /** The nodes on which slots write, or wrote, the volume. */
  readonly written: readonly string[];
  /** The nodes whose valid copy has files, and no later generation elsewhere. */
  readonly filled: readonly string[];
  readonly empty: readonly string[];
  /** The nodes with a valid copy, or with any user. */
  readonly all: readonly string[];
  readonly fits: (nodeId: string) => boolean;
  /** The slot has to run beside the other writers. */
  readonly mustJoin: boolean;
  readonly onlyReads: boolean;
  /** For a stack's external volume: the nodes on which other services write it. */
  readonly ofOthers: readonly string[];
}

function inherited(
  tx: ReadTransaction,
  slot: SlotSpec,
  volume: string,
  inventories: Inventories,
  users: readonly User[],
): Home[] {
  const { service } = slot;
  const copies = copiesOf(inventories, volume);
  const valid = copies.filter(({ identity, nodeId }) => !identity?.successor && !isStale(claimsIn(tx), volume, nodeId));
  const outdated = valid.filter((copy) => valid.some((other) => isLater(other, copy))).map(idOf);
  const filled = valid.filter(
    ({ isEmpty, kind, nodeId }) => !isEmpty && kind === 'local' && !outdated.includes(nodeId),
  );
  const writers = users.filter((user) => user.role === Role.WRITER && ties(tx, user.kind, service));
  // Two databases on one directory destroy it. Only fellows, and services that ask for it, go to a copy that others use.
  const fellows = fellowWriters(tx, service, volume);
  const role = dataOf(tx, slot).find((datum) => datum.volume === volume)?.role;
  const taken = (role === Role.WRITER && !shares(service) ? writers : []).filter(
    (user) => !isSlot(user, slot) && !fellows.includes(user.service) && stillWrites(tx, { ...user, volume }),
  );
  const closed = [...taken, ...copies.filter(({ kind }) => !ties(tx, kinds[kind], service))].map(idOf);
  const homes = homeOfNewSlot({
    volume,
    written: [...new Set(writers.filter((user) => !taken.includes(user)).map(idOf))],
    filled: filled.map(idOf),
    empty: copies.filter(({ isEmpty }) => isEmpty).map(idOf),
    all: [...new Set([...users, ...valid].map(idOf))],
    fits: (nodeId) => !closed.includes(nodeId) && !breaksConstraints(tx.get('node', nodeId), slot),
    mustJoin: (shares(service) || fellows.length > 0) && !copies.some(({ kind }) => kind === 'free'),
    onlyReads: role === Role.READER,
    ofOthers: isExternal(slot, volume)
      ? [...new Set(taken.filter((user) => user.service !== serviceName(service)).map(idOf))]
      : [],
  });
  return homes.map((home) => ({ ...home, volume }));
}

/** Both clients label the mounts of a stack's own volumes. */
const isExternal = ({ service, spec }: SlotSpec, volume: string): boolean =>
  stackOf(service) !== undefined &&
  mountsOf(spec).some(({ source, volumeOptions }) => source === volume && !volumeOptions?.labels[stackLabel]);

const isLater = ({ identity: a }: Copy, { identity: b }: Copy): boolean =>
  a !== undefined && a.data === b?.data && a.generation > b.generation;

const among = (origin: Home['origin'], nodeIds: readonly string[]): Omit<Home, 'volume'>[] | false =>
  nodeIds.length > 0 && [{ origin, nodeIds }];

const homeOfNewSlot = decision<Heritage, Omit<Home, 'volume'>[]>(
  'Where is the data of a slot without a claim?',
  {
    'another slot has written files that this one may use': ({ written, fits, empty }) =>
      among(
        'known',
        written.filter((id) => fits(id) && !empty.includes(id)),
      ),
    // The user has imported them, for example.
    'a copy without a writer has files': ({ filled, fits }) => among('found', filled.filter(fits)),
    'another slot has a copy that is still empty': ({ written, fits }) => among('known', written.filter(fits)),
    // The slot then waits, and its reason names the constraint.
    'the files that the slot shares are on a node that it excludes': ({ mustJoin, filled, written }) =>
      mustJoin && filled.some((id) => written.includes(id)) && among('known', written),
    'the files that the slot reads are on a node that it excludes': ({ onlyReads, filled }) =>
      onlyReads && among('found', filled),
    'a node has an empty copy, or a reader': ({ all, fits }) => among('preferred', all.filter(fits)),
    // The slot then waits, and its reason names the other writer.
    'the volume is external, so the slot must not get a new one': ({ ofOthers }) => among('known', ofOthers),
    'the writers that the slot shares with are on a node that it excludes': ({ mustJoin, written }) =>
      mustJoin && among('known', written),
    'no copy is meant for the slot, so it gets a new one': ({ all, fits }) => !all.some(fits) && [],
  },
  askUser,
);

/** A slot goes to a directory that has files. A sharing one never goes to a node that would create it in its place. */
function ofPath(
  tx: ReadTransaction,
  slot: SlotSpec,
  volume: string,
  inventories: Inventories,
  users: readonly User[],
): Home[] {
  const nodesWhere = (state: string): string[] =>
    [...inventories].flatMap(([nodeId, { paths }]) => (paths?.[volume] === state ? nodeId : []));
  if (nodesWhere('shared').length > 0) return [];
  const former = nodesOfFormerName(tx, slot, users).filter((id) => !breaksConstraints(tx.get('node', id), slot));
  if (former.length > 0) return [{ volume, nodeIds: former, origin: 'known' }];
  const [filled, missing] = [nodesWhere('filled'), nodesWhere('missing')];
  // A job that reads an empty directory would succeed. A program of the host may have written the files.
  const isRead = isJob(slot.service) && !mountsOf(slot.spec).some((each) => each.source === volume && !each.readOnly);
  const open = filled.filter((id) => !breaksConstraints(tx.get('node', id), slot));
  if (isRead && open.length > 0) return [{ volume, nodeIds: open, origin: 'found' }];
  // Replicas that each write their own files, such as logs, stay spread.
  const unused = open.filter((id) => !users.some((user) => user.nodeId === id && stillWrites(tx, { ...user, volume })));
  if (!shares(slot.service)) return unused.length > 0 ? [{ volume, nodeIds: unused, origin: 'preferred' }] : [];
  const fellows = users.filter(
    (user) => sharedWith(tx, slot.service).includes(volume) && ties(tx, user.kind, slot.service),
  );
  const known = [...new Set(fellows.map(idOf))].filter((id) => !breaksConstraints(tx.get('node', id), slot));
  if (known.length > 0) return [{ volume, nodeIds: known, origin: 'known' }];
  // The node of the slot's last task may be the only one with the files, and cannot tell while it is down.
  const lost = tx
    .tasksByService(slot.service.id)
    .filter((task) => task.slot === slot.slot && isOnNode(task))
    .flatMap(({ nodeId }) => (isDown(tx.get('node', nodeId)) ? nodeId : []));
  if (filled.length === 0 && missing.length > 0 && lost.length > 0)
    return [{ volume, nodeIds: [...lost, ...nodesWhere('empty')], origin: 'found' }];
  // The user may have prepared an empty directory, for example on a disk of its own.
  if (filled.length === 0)
    return missing.length > 0 && nodesWhere('empty').length > 0
      ? [{ volume, nodeIds: nodesWhere('empty'), origin: 'preferred' }]
      : [];
  const present = tx.list('node').flatMap(({ id }) => (missing.includes(id) || filled.includes(id) ? [] : id));
  return [
    { volume, nodeIds: [...filled, ...present], origin: 'found' },
    { volume, nodeIds: filled, origin: 'preferred' },
  ];
}

const idOf = ({ nodeId }: { nodeId: string }): string => nodeId;

/** @returns the nodes that are a home of all the volumes. */
export const commonNodes = ([first, ...rest]: readonly Home[]): string[] =>
  first?.nodeIds.filter((nodeId) => rest.every(({ nodeIds }) => nodeIds.includes(nodeId))) ?? [];

/** @returns why the homes lead to no node, whatever the state of the nodes is. */
export function conflictOf(tx: ReadTransaction, { service }: SlotSpec, homes: readonly Home[]): PlainWait | undefined {
  const several = homes.find(({ origin }) => origin === 'several');
  if (several) return explainSeveral(tx, several);
  const common = commonNodes(homes);
  if (homes.length > 0 && common.length === 0) {
    const places = homes.map(({ volume, nodeIds }) => `${describeVolume(volume)} is on ${nodeList(tx, nodeIds)}`);
    const remedy = homes.every(({ volume }) => isPath(volume))
      ? 'copying the files and "skein volume assign PATH NODE"'
      : '"skein volume move VOLUME NODE"';
    return { kind: 'unclear-copy', detail: `${places.join(' and ')}: bring them together with ${remedy}` };
  }
  const doubtful = homes.find(
    ({ origin, volume }) => !isPath(volume) && (origin === 'found' || (origin === 'known' && !shares(service))),
  );
  const { mode } = service.spec ?? {};
  const isSpread = !shares(service) && fellowWriters(tx, service, doubtful?.volume ?? '').length === 0;
  const copies = isSpread && mode?.case === 'replicated' ? Number(mode.value.replicas) : 1;
  if (!doubtful || common.length <= copies) return undefined;
  const detail = `volume ${doubtful.volume} has different copies on ${nodeList(tx, common)}: choose one with "skein volume assign ${doubtful.volume} NODE"`;
  return { kind: 'unclear-copy', detail };
}

/** @param why the state of the node, such as `is drained`. @returns the text for a task that waits. */
export function explainHome(
  tx: ReadTransaction,
  volume: string,
  nodeId: string,
  why: string,
  isReachable: boolean,
): string {
  const name = nodeName(tx, nodeId);
  const repair = tx.get('node', nodeId) ? `let ${name} run the task, or ` : '';
  const assign = `"skein volume assign ${volume} NODE"`;
  let other = `use a copy on another node with ${assign}, or an empty volume with its flag --empty`;
  if (isPath(volume))
    other = `copy the files yourself${claimsIn(tx).ofVolume(volume).length > 0 ? ` and run ${assign}` : ' to another node'}`;
  else if (isReachable) other = `move the data with "skein volume move ${volume} NODE"`;
  return `${describeVolume(volume)} is on ${name}, which ${why}: ${repair}${other}`;
}

export const breaksConstraints = (node: Node | undefined, { spec }: SlotSpec): boolean =>
  node !== undefined && !satisfiesPlacement(node, spec);
