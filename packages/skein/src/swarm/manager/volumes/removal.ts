/** `volume rm --node`: what may go. */
import type { ClusterVolume } from '../../../base/engine-api/index.ts';
import { SkeinError } from '../../../base/index.ts';
import type { NodeVolume } from '../../rpc/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { askUser, decision } from './cases.ts';
import { moveOf } from './claims.ts';
import { copyIn, type Inventories } from './copies.ts';
import { tasksUsing } from './groups.ts';
import { listCopies } from './listing.ts';
import { nameOfSlot } from './move-plan.ts';
import { serviceNeeding } from './needs.ts';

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
  const { volume, nodeId, inventories } = request;
  const row = listCopies(tx, inventories).find(({ Name, NodeID }) => Name === volume && NodeID === nodeId);
  const verdict = verdictOn({ ...request, tx, copy: copyIn(inventories.get(nodeId), volume), state: row?.State });
  if (verdict instanceof SkeinError) throw verdict;
  return verdict;
}

function mayHaveData({ copy, state }: Facts): boolean {
  if (state === undefined || state === 'stale' || (copy && copy.kind !== 'local')) return false;
  return state !== 'untracked' || (copy?.identity !== undefined && !copy.isEmpty);
}

const conflict = (text: string): SkeinError => new SkeinError('Conflict', text);

const verdictOn = decision<Facts, 'disk' | 'claims' | SkeinError>(
  'May "volume rm --node" remove a copy?',
  {
    'it is being moved': ({ tx, volume, nodeId }) =>
      moveOf(tx, volume, nodeId) && conflict(`volume ${volume} is being moved: wait for that`),
    'a task uses it': ({ tx, volume, node, nodeId }) => {
      const [task] = tasksUsing(tx, nodeId, [volume]);
      return task && conflict(`${nameOfSlot(task).Name} uses volume ${volume} on ${node}: stop it first`);
    },
    'a service may need its data': (facts) => {
      const { tx, volume, node, copy, force } = facts;
      const service = !force && mayHaveData(facts) ? serviceNeeding(tx, volume, copy?.slot) : undefined;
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
