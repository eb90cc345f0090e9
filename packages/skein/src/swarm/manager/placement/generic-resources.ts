import { create } from '@bufbuild/protobuf';
import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { type GenericResource, GenericResourceSchema } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { isAlive } from '../model/tasks.ts';
import { genericAmounts } from './node-load.ts';

/**
 * Chooses the node's resources that a task gets: the free ones by name, or a number of them (swarmkit api/genericresource:
 * Claim).
 */
export function claimResources(tx: ReadTransaction, task: Task, node: Node): GenericResource[] {
  const wanted = genericAmounts(task.spec?.resources?.reservations);
  if (wanted.size === 0) return [];
  const others = tx.tasksByNode(node.id);
  const taken = new Set(others.filter(isAlive).flatMap((other) => other.assignedGenericResources.map(nameOf)));
  const known = node.description?.resources?.generic ?? [];
  return [...wanted].flatMap(([kind, amount]) => {
    const ofKind = known.filter(
      ({ resource }) => resource.case === 'namedResourceSpec' && resource.value.kind === kind,
    );
    if (ofKind.length === 0)
      return [
        create(GenericResourceSchema, { resource: { case: 'discreteResourceSpec', value: { kind, value: amount } } }),
      ];
    return ofKind.filter((resource) => !taken.has(nameOf(resource))).slice(0, Number(amount));
  });
}

const nameOf = ({ resource }: GenericResource): string => `${resource.value?.kind}=${resource.value?.value}`;
