/** For tests: a user who reads why a task waits, and does the first thing that the text advises. */
import type { Task } from '../../../../base/swarmkit/gen/objects_pb.js';

/** The user acts through these functions. They take the IDs of nodes. */
export interface Hands {
  /** Starts the node, mounts its disk, and lets it run the task. @returns false if nothing was wrong, or it is gone. */
  repair(nodeId: string, task: Task): boolean;
  join(nodeId: string): void;
  /** Only with `Empty` does the user mean to give up data. */
  assign(request: { Volume: string; From: string; Node: string; Empty: boolean }, task: Task): void;
  move(volume: string, nodeId: string): void;
  constrain(task: Task, ...constraints: string[]): void;
  /** @returns the node whose copy has the task's newest data. */
  compare(task: Task, volume: string): string | undefined;
}

type Follow = (hands: Hands, task: Task, words: Readonly<Record<string, string | undefined>>) => unknown;

/** Only a user who finds the data in no copy starts without it. */
const choose: Follow = (hands, task, { volume: Volume = '', from: From = '' }) => {
  const Node = hands.compare(task, Volume);
  hands.assign({ Volume, From, Node: Node ?? (From || task.nodeId || 'n1'), Empty: !Node }, task);
};

const remedies: readonly (readonly [RegExp, Follow])[] = [
  [/ of the managers \(host-(?<node>\w+)\): make it leave and join/, (hands, _, { node = '' }) => hands.join(node)],
  [/ of the managers \(host-(?<node>\w+).*: start that node/, (hands, task, { node = '' }) => hands.repair(node, task)],
  [
    /: use it with "skein volume assign --from (?<from>\S+) (?<volume>\S+) (?<node>\S+)"/,
    (hands, task, { volume: Volume = '', from: From = '', node: Node = '' }) =>
      // The text also says what to do if that copy is lost.
      hands.compare(task, Volume)
        ? hands.assign({ Volume, From, Node, Empty: false }, task)
        : choose(hands, task, { volume: Volume, from: From }),
  ],
  [/: compare them .* "skein volume assign --from (?<from>\S+) (?<volume>\S+) NODE"/, choose],
  [
    /different files on host-(?<node>\w+).*: choose one node with the constraint/,
    (hands, task, { node = '' }) => hands.constrain(task, `node.id==${node}`),
  ],
  [/: change its constraints/, (hands, task) => hands.constrain(task)],
  [/: choose one with "skein volume assign (?<volume>\S+) NODE"/, choose],
  [/^volume (?<volume>\S+) on this node .*: see "skein volume ls --cluster", and choose/, choose],
  [
    /^volume (?<volume>\S+) (on this node|on host-(?<from>\w+)) .*: mount its disk, or/,
    (hands, task, words) => hands.repair(words.from ?? task.nodeId, task) || choose(hands, task, words),
  ],
  [
    /^(volume|path) \S+ is on host-(?<node>\w+), .*: let \S+ run the task/,
    (hands, task, { node = '' }) => hands.repair(node, task),
  ],
  [/^volume (?<volume>\S+) is on host-(?<from>\w+), which was removed.*: use a copy on another node/, choose],
  [
    /^volume \S+ is on host-(?<node>\w+).* and volume (?<volume>\S+) is on .*: bring them together with/,
    (hands, _, { volume = '', node = '' }) => hands.move(volume, node),
  ],
];

export function followAdvice(hands: Hands, task: Task): void {
  for (const [pattern, follow] of remedies) {
    const match = pattern.exec(task.status?.err ?? '');
    if (match) return void follow(hands, task, match.groups ?? {});
  }
}
