/** Tells a deployment which nodes have the paths that it mounts, and which can take a project's files instead. */
import type { PathCheck, PathQuestion } from '../../../../base/engine-api/index.ts';
import { hasFeature } from '../../../../base/index.ts';
import { NodeSpec_Availability } from '../../../../base/swarmkit/gen/specs_pb.js';
import { NodeRole } from '../../../../base/swarmkit/gen/types_pb.js';
import { parseConstraints, satisfiesConstraints } from '../../../spec/index.ts';
import type { ReadTransaction } from '../../../store/index.ts';
import { nodeName } from '../../data/claims.ts';
import type { Inventories } from '../../data/copies.ts';

export function checkPaths(tx: ReadTransaction, { Constraints }: PathQuestion, inventories: Inventories): PathCheck {
  const nodes = tx.list('node');
  const services = Object.entries(Constraints).map(([name, texts]) => ({ name, wanted: parseConstraints(texts) }));
  // An older leader would give such a task to any node.
  const isScheduled = nodes.every((node) => node.role !== NodeRole.MANAGER || hasFeature(node, 'sent-files'));
  return {
    Nodes: nodes.map((node) => ({
      Name: nodeName(tx, node.id),
      Services: services
        .filter(() => node.spec?.availability !== NodeSpec_Availability.DRAIN)
        .flatMap(({ name, wanted }) => (satisfiesConstraints(node, wanted) ? name : [])),
      TakesFiles: isScheduled && hasFeature(node, 'sent-files'),
      Paths: inventories.get(node.id)?.paths ?? {},
    })),
  };
}
