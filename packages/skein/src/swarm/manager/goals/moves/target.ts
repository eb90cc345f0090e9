/** A move's target fitted when the move began. A copy takes long, so the mover asks again before each step. */

import { SkeinError } from '../../../../base/index.ts';
import type { VolumeMove } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability as Availability } from '../../../../base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State } from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../../store/index.ts';
import { claimsIn, isCurrent, nodeName, slotName } from '../../data/claims.ts';
import { userOf } from '../../data/data.ts';
import { isUnfinished, isWanted, templateOf } from '../../model/tasks.ts';
import { DryRun, explainMisfit } from '../../placement/dry-run.ts';

/** @throws SkeinError Conflict if a user has closed the target, Unavailable if it cannot run the tasks at present. */
export function requireFittingTarget(tx: ReadTransaction, { from, to, volumes }: VolumeMove, now: number): void {
  const [node, name] = [tx.get('node', to), nodeName(tx, to)];
  if (!node?.status) return;
  const availability = node.spec?.availability ?? Availability.ACTIVE;
  if (availability !== Availability.ACTIVE) {
    const closed = availability === Availability.DRAIN ? 'drained' : 'paused';
    throw new SkeinError('Conflict', `${name} was ${closed} meanwhile: make it active, or choose another node`);
  }
  if (node.status.state === NodeStatus_State.DOWN) throw new SkeinError('Unavailable', `${name} is down`);
  // After an election or a restart of its daemon, the node is back in a moment.
  const status = { ...node.status, state: NodeStatus_State.READY, message: '' };
  const dryRun = new DryRun(tx, now, { nodes: [{ ...node, status }] });
  const claims = claimsIn(tx)
    .ofNode(from)
    .filter((claim) => isCurrent(claim) && volumes.includes(claim.volume));
  const tasks = [...new Map(claims.map((claim) => [slotName(claim), claim])).values()].flatMap((claim) => {
    const service = userOf(tx, claim)?.service;
    const task =
      service && tx.tasksByService(service.id).findLast((each) => each.slot === claim.slot && isWanted(each));
    return task ? dryRun.taskOf({ service: templateOf(service, task, isUnfinished(service)), slot: task.slot }) : [];
  });
  const refusal = dryRun.loads.map((load) => dryRun.reserve(tasks, load))[0];
  if (refusal) throw new SkeinError('Unavailable', `${name} no longer fits: ${explainMisfit(refusal)}`);
}
