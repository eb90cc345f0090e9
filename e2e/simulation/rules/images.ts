/** The leader gives up a running task on a living node only when the node of its successor has the image. */
import type { Node, Task } from '../../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State, TaskState } from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { isUnderWay, movesIn } from '../../../packages/skein/src/swarm/manager/data/claims.ts';
import { containerOf } from '../../../packages/skein/src/swarm/manager/testing/volume-specs.ts';
import type { ReadTransaction } from '../../../packages/skein/src/swarm/store/index.ts';
import type { Rule, World } from '../world.ts';
import { givenUpBy, isDown } from './grace.ts';

const nameOf = ({ serviceAnnotations, slot, id }: Task): string => `${serviceAnnotations?.name}.${slot}.${id}`;

export function images(world: World): Rule {
  /** A commit is reported when it is safe. The store may be seconds ahead by then, and have a node that is back. */
  const reportedDown = new Set<string>();
  const takesTasks = (node: Node | undefined): boolean =>
    node?.status?.state === NodeStatus_State.READY && !node.status.unfit && !world.isEmptied(node);

  function judge(tx: ReadTransaction, old: Task, next: Task): void {
    const move = next.serviceAnnotations?.name === 'db' ? movesIn(tx).find(isUnderWay) : undefined;
    // A drain also stops a task that no other node can run, as Docker's does. Its successor then has no node to judge,
    // although it may prefer the one with the spare image.
    const isDrained = tx.get('node', old.nodeId)?.spec?.availability === NodeSpec_Availability.DRAIN;
    const prepared = !isDrained || takesTasks(tx.get('node', next.preparedNode)) ? next.preparedNode : '';
    const nodeId = prepared || (isDrained ? tx.get('task', next.id)?.nodeId : (move?.to ?? old.nodeId));
    const [host, { image }] = [world.hosts.find((each) => each.nodeId === nodeId), containerOf(next.spec)];
    if (host)
      world.judge(
        'images',
        !host.kernel.images.has(image) && `${nameOf(old)} is given up, and ${host.name} lacks ${image}`,
      );
  }

  function judgeIrreplaceable(tx: ReadTransaction, old: Task): void {
    const isDrained = tx.get('node', old.nodeId)?.spec?.availability === NodeSpec_Availability.DRAIN;
    const hasOtherNode = world.hosts.some(({ nodeId }) => nodeId !== old.nodeId && takesTasks(tx.get('node', nodeId)));
    if (hasOtherNode || !isDrained) world.judge('images', `${nameOf(old)} is given up, and no node can pull its image`);
  }

  return {
    committed(events, { control }) {
      const created = events.flatMap(({ table, action, object }) =>
        table === 'task' && action === 'create' ? (object as Task) : [],
      );
      control.store.view((tx) => {
        for (const event of events) {
          if (event.table === 'node' && isDown(event.object as Node)) reportedDown.add(event.object.id);
          else if (event.table === 'node') reportedDown.delete(event.object.id);
          const old = givenUpBy(event);
          if (old === undefined || reportedDown.has(old.nodeId) || world.shuttingDown.has(old.nodeId)) continue;
          const node = tx.get('node', old.nodeId);
          if (old.status?.state !== TaskState.RUNNING || old.jobIteration || !node || isDown(node)) continue;
          const next = created.find(({ serviceId, slot }) => serviceId === old.serviceId && slot === old.slot);
          if (world.irreplaceable.delete(old.id)) judgeIrreplaceable(tx, old);
          else if (next) judge(tx, old, next);
        }
        // A successor may start beside such a task, on its own host.
        for (const id of world.irreplaceable) {
          const nodeId = tx.get('task', id)?.nodeId ?? '';
          if (isDown(tx.get('node', nodeId)) || reportedDown.has(nodeId)) world.irreplaceable.delete(id);
        }
      });
    },
  };
}
