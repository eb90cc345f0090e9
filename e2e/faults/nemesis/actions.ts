/** Faults that heal by themselves, and what users do meanwhile. A seed plans a round of both. */
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../../packages/gossip/src/simulation/seeded-random.ts';
import {
  allProcesses,
  processFile,
  processLink,
  signalProcess,
} from '../../../packages/skein/src/base/host/processes.ts';
import type { Cluster } from '../../support/cluster.ts';
import { cutPower } from '../../support/power-cut.ts';
import { type Application, addressOf, create, hosts } from './application.ts';

export interface Step {
  readonly name: string;
  readonly id: string;
  readonly atMs: number;
  readonly lastsMs: number;
  /** Its subject, another host, and the host that gets the command. */
  readonly host: string;
  readonly other: string;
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
    if (step.name in faults && this.#busy.has(step.host)) return;
    await (faults[step.name] ?? operations[step.name])?.(step, this);
  }

  async without(host: string, end: () => Promise<void>, milliseconds: number): Promise<void> {
    this.#busy.add(host);
    await end();
    await sleep(milliseconds);
    await this.cluster.lab.startDaemon(host);
    this.#busy.delete(host);
  }

  /** A command may fail, but it has to end. */
  async run({ via }: Step, command: string): Promise<void> {
    const host = [via, ...hosts].find((each) => !this.#busy.has(each));
    if (host === undefined) return;
    const { exitCode, stderr } = await this.cluster.runAsync(host, command, { timeoutMs: 600_000 });
    console.log(`  ${host}$ ${command}: ${exitCode === 0 ? 'done' : stderr.trim().split('\n').at(-1)}`);
  }

  processes(host: string, name: string): number[] {
    const own = processLink(this.cluster.lab.host(host).holder ?? 0, 'ns/mnt');
    return allProcesses().filter(
      (pid) => processFile(pid, 'comm') === `${name}\n` && processLink(pid, 'ns/mnt') === own,
    );
  }
}

const kill =
  (name: string): Action =>
  async ({ host }, scene) => {
    for (const pid of scene.processes(host, name)) signalProcess(pid, 'SIGKILL');
  };

const freeze =
  (name: string): Action =>
  async ({ host, lastsMs }, scene) => {
    const pids = scene.processes(host, name);
    for (const pid of pids) signalProcess(pid, 'SIGSTOP');
    await sleep(lastsMs);
    for (const pid of pids) signalProcess(pid, 'SIGCONT');
  };

/** The rules are in the network between the hosts, which no power cut resets. @param pairs senders and receivers. */
const drop =
  (pairs: (step: Step) => readonly (readonly [string, string])[]): Action =>
  async (step, { cluster }) => {
    const rules = pairs(step).map(([from, to]) => `ip saddr ${addressOf(from)} ip daddr ${addressOf(to)} drop;`);
    const table = `table bridge nemesis-${step.id}`;
    await cluster.mustAsync('underlay', [
      'nft',
      `${table} { chain drops { type filter hook forward priority 0; ${rules.join(' ')} }; }`,
    ]);
    await sleep(step.lastsMs);
    await cluster.mustAsync('underlay', ['nft', `delete ${table}`]);
  };

const arriving = ({ host }: Step) => hosts.filter((each) => each !== host).map((each) => [each, host] as const);

const faults: Readonly<Record<string, Action>> = {
  'kills skeind': ({ host, lastsMs }, scene) =>
    scene.without(host, () => scene.cluster.lab.stopDaemon(host, 'SIGKILL'), lastsMs),
  'cuts the power': ({ host, lastsMs }, scene) => scene.without(host, () => cutPower(scene.cluster, host), lastsMs),
  ...Object.fromEntries(['etcd', 'containerd', 'skein-names'].map((name) => [`kills ${name}`, kill(name)])),
  ...Object.fromEntries(['skeind', 'etcd', 'containerd'].map((name) => [`freezes ${name}`, freeze(name)])),
  isolates: drop((step) =>
    arriving(step).flatMap(
      ([from, to]) =>
        [
          [from, to],
          [to, from],
        ] as const,
    ),
  ),
  'makes deaf': drop(arriving),
  'cuts one way': drop(({ host, other }) => [[other, host]]),
};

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
