/** Puts a question to each node of the swarm. */
import { errorText } from '../base/index.ts';
import type { Node } from '../base/swarmkit/gen/objects_pb.js';
import { naturalOrder } from '../base/text/natural-order.ts';
import type { Engine } from './types.ts';

const nodesAtOnce = 16;

/** @returns the answers in the order of the nodes' names, and a line for each node without one. */
export async function askAll<Answer>(
  { swarm }: Engine,
  signal: AbortSignal,
  question: (node: Node) => Promise<Answer>,
) {
  const { store } = swarm.control();
  await swarm.managerGroup()?.current(signal);
  const waiting = [...store.view((tx) => tx.list('node'))];
  const Nodes: ({ Node: string; NodeID: string } & Answer)[] = [];
  const Failures: string[] = [];
  const work = async (): Promise<void> => {
    for (let node = waiting.shift(); node; node = waiting.shift()) {
      const name = node.description?.hostname || node.id;
      try {
        Nodes.push({ Node: name, NodeID: node.id, ...(await question(node)) });
      } catch (error) {
        signal.throwIfAborted();
        Failures.push(`${name} could not be asked: ${errorText(error)}`);
      }
    }
  };
  await Promise.all(Array.from({ length: nodesAtOnce }, work));
  return { Nodes: Nodes.sort((left, right) => naturalOrder(left.Node, right.Node)), Failures: Failures.sort() };
}
