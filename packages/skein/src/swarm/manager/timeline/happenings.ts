/** Finds the changes of the store that belong in the timeline. Pure. */

import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, StoreEvent } from '../../store/index.ts';
import { isDown, isRebooting } from '../model/tasks.ts';
import type { Happening } from './book.ts';
import { deploymentOf, stackOf } from './deployments.ts';

export function happeningOf(tx: ReadTransaction, event: StoreEvent, who: string, now: number): Happening | undefined {
  if (event.table === 'service') return deploymentOf(event as StoreEvent<'service'>, who);
  if (event.table === 'task') return failureOf(tx, event as StoreEvent<'task'>);
  return event.table === 'node' ? nodeChangeOf(event as StoreEvent<'node'>, now) : undefined;
}

const hasFailed = (task: Task | undefined): boolean =>
  task?.status?.state === TaskState.FAILED || task?.status?.state === TaskState.REJECTED;

/** The text has nothing that differs between the tasks of a crash loop, so that they fold. */
function failureOf(tx: ReadTransaction, { object: task, previous }: StoreEvent<'task'>): Happening | undefined {
  const { name, labels } = task.serviceAnnotations ?? {};
  if (!name || !hasFailed(task) || hasFailed(previous)) return undefined;
  const { state, err = '', container } = task.status ?? {};
  const code = container?.exitCode ?? 0;
  const failed = code > 0 ? `failed with exit code ${code}` : 'failed';
  const ending = state === TaskState.REJECTED ? 'could not start' : failed;
  const hostname = tx.get('node', task.nodeId)?.description?.hostname;
  return {
    Kind: 'task-failed',
    Level: container?.stoppedWithHost ? 'info' : 'warn',
    Text: `a task of ${name} ${container?.stoppedWithHost ? 'was stopped with its host' : ending}`,
    Detail: err,
    Services: [name],
    Nodes: hostname ? [hostname] : [],
    Stack: stackOf(labels),
  };
}

function nodeChangeOf({ action, object: node, previous }: StoreEvent<'node'>, now: number): Happening | undefined {
  // A node has no name before its first session.
  const name = node.description?.hostname;
  if (!name) return undefined;
  const about = { Level: 'info', Nodes: [name] } satisfies Partial<Happening>;
  if (action === 'delete') return { ...about, Kind: 'node-left', Text: `${name} was removed from the swarm` };
  if (!previous?.description) return { ...about, Kind: 'node-joined', Text: `${name} has joined the swarm` };
  if (isDown(node) === isDown(previous)) return undefined;
  if (!isDown(node)) return { ...about, Kind: 'node-back', Text: `${name} is back` };
  if (isRebooting(node, now)) return { ...about, Kind: 'node-down', Text: `${name} has shut down` };
  return { ...about, Kind: 'node-down', Level: 'warn', Text: `${name} went down`, Detail: node.status?.message ?? '' };
}
