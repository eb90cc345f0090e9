/** A seed plans a round of faults and of users' commands. */
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../../packages/gossip/src/simulation/seeded-random.ts';
import type { Cluster } from '../../support/cluster.ts';
import { type Application, create, hosts } from './application.ts';
import { faults, replacesDaemon, type Target } from './faults.ts';

export interface Step extends Target {
  readonly name: string;
  readonly atMs: number;
  readonly other: string;
  /** The host that gets the command. */
  readonly via: string;
  readonly choice: number;
}

type Action = (step: Step, scene: Scene) => Promise<unknown>;

export class Scene {
  readonly cluster: Cluster;
  readonly application: Application;
  /** Hosts that are off, or whose daemon is being replaced. A second fault leaves them alone. */
  readonly #busy = new Set<string>();

  constructor(cluster: Cluster, application: Application) {
    this.cluster = cluster;
    this.application = application;
  }

  async play(step: Step): Promise<void> {
    await sleep(step.atMs);
    const { name, host } = step;
    if (name in faults && this.#busy.has(host)) return;
    if (replacesDaemon(name)) this.#busy.add(host);
    await (faults[name]?.(this.cluster, step) ?? operations[name]?.(step, this));
    if (replacesDaemon(name)) this.#busy.delete(host);
  }

  /** A command may fail, but it has to end. */
  async run({ via }: Step, command: string): Promise<void> {
    const host = [via, ...hosts].find((each) => !this.#busy.has(each));
    if (host === undefined) return;
    const { exitCode, stderr } = await this.cluster.runAsync(host, command, { timeoutMs: 600_000 });
    console.log(`  ${host}$ ${command}: ${exitCode === 0 ? 'done' : stderr.trim().split('\n').at(-1)}`);
  }
}

const say =
  (command: (step: Step, home: string) => string): Action =>
  (step, scene) =>
    scene.run(step, command(step, scene.application.home));

/** Runs the commands, with the step's time between the first one and the others. */
const andBack =
  (commands: (step: Step) => readonly string[]): Action =>
  async (step, scene) => {
    for (const [index, command] of commands(step).entries()) {
      await scene.run(step, command);
      if (index === 0) await sleep(step.lastsMs / 2);
    }
  };

const move = say(({ host, other }, home) => `skein volume move data ${host === home ? other : host}`);

const operations: Readonly<Record<string, Action>> = {
  'updates db': say(({ id }) => `docker service update -d --env-add V=${id} db`),
  'updates web': say(
    ({ id, choice }) =>
      `docker service update -d --update-order ${choice % 2 ? 'start' : 'stop'}-first --env-add V=${id} web`,
  ),
  'rolls back': say(({ choice }) => `docker service rollback -d ${choice % 2 ? 'db' : 'web'}`),
  'scales web': say(({ choice }) => `docker service scale -d web=${1 + (choice % 5)}`),
  'stops db': andBack(() => ['docker service scale -d db=0', 'docker service scale -d db=1']),
  moves: move,
  'moves, too': move,
  rebalances: say(() => 'skein service rebalance'),
  drains: say(({ host, choice }, home) => `skein node drain ${choice % 2 ? home : host}`),
  'drains as Docker does': say(({ host }) => `docker node update --availability drain ${host}`),
  demotes: andBack(({ host }) => [`docker node demote ${host}`, `docker node promote ${host}`]),
  'changes the port': say(({ choice }) => `skein swarm update --data-path-port ${4790 + (choice % 50)}`),
  'rotates the root': say(() => 'docker swarm ca --rotate -d'),
  'adds a network': andBack(({ id }) => [
    `docker network create -d overlay tmp${id}`,
    `${create} tmp${id} -d --network tmp${id} --replicas 3 ubuntu sleep infinity`,
  ]),
};

/** A seed repeats the plan, but not the timing. */
export function planOf(seed: number): Step[] {
  const { next } = seededRandom(seed);
  const below = (limit: number): number => Math.floor(next() * limit);
  const pick = (choices: readonly string[]): string => choices[below(choices.length)] ?? '';
  const some = (table: object, count: number) => Array.from({ length: count }, () => pick(Object.keys(table)));
  const steps = [...some(faults, 2 + below(2)), ...some(operations, 2 + below(3))].map((name, index): Step => {
    const host = pick(hosts);
    const [other, via] = [pick(hosts.filter((each) => each !== host)), pick(hosts)];
    // Faults should find the commands under way.
    const atMs = below(8_000) + (name in faults ? 2_000 : 0);
    return {
      name,
      id: `${seed}x${index}`,
      atMs,
      lastsMs: 2_000 + below(23_000),
      host,
      other,
      via,
      choice: below(1_000),
    };
  });
  return steps.sort((a, b) => a.atMs - b.atMs);
}
