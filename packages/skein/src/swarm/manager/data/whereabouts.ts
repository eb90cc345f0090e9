/** The one answer to "where is this mount's data?", for tasks, jobs and standalone containers. */
import type { Service, VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { isOnNode } from '../model/tasks.ts';
import { decision } from './cases.ts';
import { claimsIn, isCurrent, isOrdered, isPath, isStale, Kind, Role, State } from './claims.ts';
import { copyIn, type Inventories, wasRemoved } from './copies.ts';
import { countsFor, kindOf, mountsOf, serviceName, stillWrites } from './data.ts';
import { writtenAround } from './paths.ts';
import { isOfServer } from './servers.ts';
import type { PlacedWith } from './users.ts';

/** A copy that a slot writes or has written. For a path, `volume` may be a parent or a child of the one that is mounted. */
export type Source = Pick<VolumeClaim, 'volume' | 'nodeId' | 'service' | 'slot' | 'role'>;

export interface Question {
  /** A volume's name, or a path. */
  readonly volume: string;
  /** The service that mounts it. A standalone container has none. */
  readonly asker?: Service;
  /** The answers of the nodes that were asked. For the others, the claims count. */
  readonly inventories?: Inventories | undefined;
  readonly placed?: PlacedWith;
}

interface Facts {
  /** Of the slots that their services have today. */
  readonly writing: readonly Source[];
  readonly starting: readonly Source[];
  /** Of jobs, and of slots that were scaled away or removed. */
  readonly written: readonly Source[];
}

const some = (sources: readonly Source[]): readonly Source[] | false => sources.length > 0 && sources;

const sourcesOf = decision<Facts, readonly Source[]>(
  "Where is a mount's data?",
  {
    'services write it': ({ writing }) => some(writing),
    'a service is about to write it': ({ starting }) => some(starting),
    'nothing writes it now, but its files remain': ({ written }) => some(written),
    'no service has written it': ({ written }) => written.length === 0 && [],
  },
  () => [],
);

/** @returns the copies that have the data. There are none if only the asker has written it. */
export function whereIs(tx: ReadTransaction, question: Question): readonly Source[] {
  const { volume, asker, inventories = new Map(), placed = () => [] } = question;
  const claims = claimsIn(tx);
  const concerns = (source: Source): boolean =>
    source.service !== (asker && serviceName(asker)) && (!isPath(volume) || countsFor(tx, source, volume));
  const isValid = (claim: VolumeClaim): boolean =>
    isCurrent(claim) && claim.role !== Role.READER && concerns(claim) && !isStale(claims, claim.volume, claim.nodeId);
  const known = [...new Set([...claims.ofVolume(volume), ...(isPath(volume) ? writtenAround(claims, volume) : [])])];
  const valid = known.filter((claim) => isValid(claim) && (claim.kind !== Kind.FREE || isOfServer(claim)));
  // A task finds shared storage on any node that has mounted it. A container only asks if its node has not.
  const isOnlyOnServer = valid.every((claim) => isOfServer(claim) || isShared(inventories, claim));
  const claimed = asker && isOnlyOnServer ? [] : valid;
  const isWriting = (source: Source): boolean => source.role === Role.WRITER && isPresent(tx, source);
  // A task waits for the user's choice instead.
  const newer = asker ? [] : known.filter(({ state }) => state === State.NEWER);
  return sourcesOf({
    writing: [...claimed.filter(isWriting), ...newer, ...ofGlobalServices(tx, volume).filter(concerns)],
    starting: placed(volume)
      .map((user) => ({ ...user, volume }))
      .filter((source) => concerns(source) && isWriting(source) && !isShared(inventories, source)),
    written: claimed.filter((claim) => mayHaveFiles(tx, inventories, claim)),
  });
}

export const nodesOf = (sources: readonly Source[]): string[] => [...new Set(sources.map(({ nodeId }) => nodeId))];

/** A new claim has its kind from the spec. */
function isShared(inventories: Inventories, { nodeId, volume }: Source): boolean {
  const inventory = inventories.get(nodeId);
  return inventory?.paths?.[volume] === 'shared' || copyIn(inventory, volume)?.kind === 'free';
}

/** A service that is scaled to zero keeps its slots. @returns whether the slot exists, and still writes the volume. */
function isPresent(tx: ReadTransaction, source: Source): boolean {
  const service = tx.findByName('service', source.service);
  if (!service || !stillWrites(tx, source)) return false;
  const tasks = tx.tasksByService(service.id).filter(({ desiredState }) => desiredState !== TaskState.REMOVE);
  return tasks.length === 0 || tasks.some(({ slot }) => slot === source.slot);
}

/** Silence is not emptiness, and neither is a missing disk. */
function mayHaveFiles(tx: ReadTransaction, inventories: Inventories, claim: VolumeClaim): boolean {
  const { nodeId, volume } = claim;
  const inventory = inventories.get(nodeId);
  if (!inventory) return tx.get('node', nodeId) !== undefined || stillWrites(tx, claim);
  if (inventory.missingDisks?.[volume]) return true;
  if (isPath(volume)) return !['missing', 'empty'].includes(inventory.paths?.[volume] ?? '');
  const copy = copyIn(inventory, volume);
  if (copy && (!copy.isEmpty || copy.identity?.data === claim.data)) return !copy.isEmpty;
  return !isOrdered(claim) && !wasRemoved(claim, inventory);
}

/** Their tasks have no claims. A path that they write is meant as each host's own. */
function ofGlobalServices(tx: ReadTransaction, volume: string): Source[] {
  const writes = ({ spec }: Service): boolean =>
    spec?.mode.case === 'global' &&
    mountsOf(spec.task).some((mount) => mount.source === volume && !mount.readOnly && kindOf(tx, mount) === Kind.LOCAL);
  return (isPath(volume) ? [] : tx.list('service').filter(writes)).flatMap((service) =>
    tx
      .tasksByService(service.id)
      .filter(isOnNode)
      .map(({ nodeId }) => ({ volume, nodeId, service: serviceName(service), slot: 0n, role: Role.WRITER })),
  );
}
