/** Decides which copies `volume rm` may remove, with `--node` or on the copy's own node. */
import { originalName } from '../../../base/containers/volume-identity.ts';
import type { ClusterVolume } from '../../../base/engine-api/index.ts';
import { SkeinError } from '../../../base/index.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { NodeVolume } from '../../rpc/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { isUnmounted } from '../data/adoption.ts';
import { askUser, decision } from '../data/cases.ts';
import { claimsOn, moveOf } from '../data/claims.ts';
import { copyIn, type Inventories } from '../data/copies.ts';
import { userOf } from '../data/data.ts';
import { tasksUsing } from '../data/groups.ts';
import { serviceNeeding } from '../data/pruning.ts';
import { nameOfSlot } from '../data/slots.ts';
import { listCopies } from './volume-listing.ts';

interface Request {
  readonly volume: string;
  /** As the user has named it. */
  readonly node: string;
  readonly nodeId: string;
  readonly force: boolean;
  readonly inventories: Inventories;
  /** Why a node of the swarm has not answered. */
  readonly silence: string | undefined;
}

interface Facts extends Request {
  readonly tx: ReadTransaction;
  readonly copy: NodeVolume | undefined;
  /** In `volume ls --cluster`. Undefined if that has no row for the copy. */
  readonly state: ClusterVolume['State'] | undefined;
}

/** @returns whether the node has to remove something, or only the claims go. @throws SkeinError if nothing may go. */
export function checkRemoval(tx: ReadTransaction, request: Request): 'disk' | 'claims' {
  const verdict = verdictOn({ ...request, tx, ...stateIn(tx, request) });
  if (verdict instanceof SkeinError) throw verdict;
  return verdict;
}

type Place = Pick<Request, 'volume' | 'nodeId' | 'inventories'>;

function stateIn(tx: ReadTransaction, { volume, nodeId, inventories }: Place): Pick<Facts, 'copy' | 'state'> {
  const row = listCopies(tx, inventories).find(({ Name, NodeID }) => Name === volume && NodeID === nodeId);
  return { copy: copyIn(inventories.get(nodeId), volume), state: row?.State };
}

/** @param inventories of the copy's node, and of all with a claim on the volume. @returns the service that may need the copy. */
export function serviceNeedingCopy(tx: ReadTransaction, place: Place): string | undefined {
  const { copy, state } = stateIn(tx, place);
  if (state === undefined || state === 'stale') return undefined;
  // The files of a volume with driver options stay where they are.
  if (copy && copy.kind !== 'local' && !copy.plugin) return undefined;
  const wasUsed = copy?.identity !== undefined || originalName(place.volume) !== place.volume;
  if (state === 'untracked' && (!wasUsed || copy?.isEmpty)) return undefined;
  const claims = claimsOn(tx, place.volume, place.nodeId);
  // An empty volume may stand in for one whose disk is missing.
  const isVoid = (claim: VolumeClaim): boolean => claim.data === copy?.identity?.data && !userOf(tx, claim);
  if (copy?.isEmpty && claims.length > 0 && claims.every(isVoid)) return undefined;
  return serviceNeeding(tx, place.volume, copy?.slot);
}

const conflict = (text: string): SkeinError => new SkeinError('Conflict', text);

const verdictOn = decision<Facts, 'disk' | 'claims' | SkeinError>(
  'May "volume rm --node" remove a copy?',
  {
    'it is being moved': ({ tx, volume, nodeId }) =>
      moveOf(tx, volume, nodeId) && conflict(`volume ${volume} is being moved: wait for that`),
    'a task uses it': ({ tx, volume, node, nodeId }) => {
      const isLeft = claimsOn(tx, volume, nodeId).some((claim) => isUnmounted(tx, claim));
      const [task] = isLeft ? [] : tasksUsing(tx, nodeId, [volume]);
      return task && conflict(`${nameOfSlot(task).Name} uses volume ${volume} on ${node}: stop it first`);
    },
    'a service may need its data': (facts) => {
      const { tx, volume, node, force } = facts;
      const service = force ? undefined : serviceNeedingCopy(tx, facts);
      const text = `volume ${volume} on ${node} is not stale, and service ${service} may need its data: see "skein volume ls --cluster". To give the data up, add --force`;
      return service !== undefined && conflict(text);
    },
    // The node or its disk may be back when the order arrives, with a copy that nobody has checked.
    'its node does not answer': ({ volume, node, silence, force }) => {
      const text = `cannot check volume ${volume} on ${node}: ${silence}. Try again, or run "docker volume rm" there`;
      return silence !== undefined && (force ? 'disk' : new SkeinError('Unavailable', text));
    },
    'the node has it': ({ copy }) => copy && 'disk',
    'it is missing, or its node was removed': ({ state, inventories, nodeId }) =>
      (state !== undefined || !inventories.has(nodeId)) && 'claims',
    'nobody knows of it': ({ state, volume, force }) =>
      state === undefined && (force ? 'disk' : new SkeinError('NotFound', `get ${volume}: no such volume`)),
  },
  askUser,
);
