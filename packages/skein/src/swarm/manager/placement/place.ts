/** The one decision about a task's node, for the scheduler and for all dry runs. It changes nothing. */
import type { Wait } from '../../../base/containers/task-waits.ts';
import type { ExpectedVolume, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { slotSpecOf } from '../data/data.ts';
import { expectedOfGlobal } from '../data/expected.ts';
import { barredByWriters } from '../data/writers/rivals.ts';
import { chooseExcept, chooseNode } from './choose.ts';
import { lastWriterOn } from './last-writer.ts';
import type { NodeLoad } from './node-load.ts';
import { blockingPredecessor } from './predecessor.ts';
import type { Snapshot } from './snapshot.ts';
import { type Answers, chooseWithData } from './with-data.ts';
import { PluginPlacement } from './with-plugins.ts';

export interface Request {
  readonly task: Task;
  /** Without them, the store alone says where the data is. */
  readonly answers?: Answers | undefined;
  /** The nodes for a task that no data ties to one. */
  readonly among?: readonly NodeLoad[];
  /** Its data will be on the node that it gets, as after a move. */
  readonly bringsData?: boolean;
}

export interface Placed {
  readonly load: NodeLoad;
  readonly volumes: ExpectedVolume[];
  readonly remark?: Wait | undefined;
  /** They have to stop, also with `start-first`. */
  readonly stopFirst: readonly Task[];
  /** The task gets the node only when the last writer of its data has stopped. */
  readonly until?: Wait | undefined;
}

export interface Unplaced {
  readonly wait: Wait;
  readonly stopFirst: readonly Task[];
  /** Later answers of the nodes may end the wait, without a change in the store. */
  readonly dependsOnDisks?: boolean;
}

/** `ask`: the nodes whose answers the decision needs. It is empty while the services of a deployment are still arriving. */
export type Placement = Placed | Unplaced | { readonly ask: readonly string[] };

export function place(snapshot: Snapshot, { task, answers, among = snapshot.loads, bringsData }: Request): Placement {
  const { tx, now } = snapshot;
  if (bringsData) return { volumes: [], stopFirst: [], ...chooseNode(task, among, snapshot) };
  const plugins = new PluginPlacement(tx, task, answers?.pluginOf);
  const barred = new Map([...plugins.barred, ...barredByWriters(tx, slotSpecOf(tx, task))]);
  const withData = chooseWithData(snapshot, task, answers, barred);
  if (withData && 'ask' in withData) return withData;
  const candidates = candidatesOf(snapshot, task, among);
  const choice = withData ?? chooseExcept(task, candidates, barred, snapshot);
  const predecessor =
    withData || 'load' in choice ? withData?.predecessor : blockingPredecessor(task, candidates, snapshot);
  const stopping = predecessor ? [predecessor] : [];
  if ('wait' in choice) return { wait: choice.wait, stopFirst: stopping, dependsOnDisks: withData !== undefined };
  const writer = plugins.lastWriter() ?? lastWriterOn(tx, task, choice.load.node.id, predecessor);
  const stopFirst = [...stopping, ...(writer?.stopFirst ?? [])];
  if (writer && writer.wait.kind !== 'last-writer') return { wait: writer.wait, stopFirst };
  const volumes = plugins.expected(withData?.expected ?? expectedOfGlobal(tx, task, now));
  return { load: choice.load, volumes, remark: choice.remark, stopFirst, until: writer?.wait };
}

function candidatesOf(snapshot: Snapshot, task: Task, loads: readonly NodeLoad[]): readonly NodeLoad[] {
  if (task.nodeId !== '') return loads.filter(({ node }) => node.id === task.nodeId);
  const avoided = snapshot.displacedNode(task);
  return avoided ? loads.filter(({ node }) => node.id !== avoided) : loads;
}
