/** Measures the clients of an ordinary service in an update, a crash and a lost host. It has one replica and no health check. */
import { uptime } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Call } from '../../e2e/support/callers.ts';
import { median } from '../results.ts';
import { afterMs, call, longestPauseMs, server, startSeconds } from '../stage/clients.ts';
import { type Member, Swarm } from '../stage/swarm.ts';
import type { Bench, Measure, Section } from '../types.ts';
import { startNomad, updateService } from './nomad.ts';

const network = 'bench-ordinary';
const firstPort = 8080;

const events = { update: 'update', crash: 'crash', host: 'lost host' } as const;
type Event = keyof typeof events;
const ways = { name: 'by name', port: 'by published port' } as const;
type Way = keyof typeof ways;

const row = (id: string, title: string, unit: string): [string, Measure] => [
  `ordinary.${id}`,
  { title, unit, better: 'lower' },
];

export const ordinary: Section = {
  name: 'ordinary',
  title: 'one replica without a health check, in an update, a crash and the loss of its host',
  budgetSeconds: 400,
  measures: Object.fromEntries([
    ...Object.entries(events).flatMap(([event, title]) =>
      Object.entries(ways).flatMap(([way, how]) => [
        row(`${event}.${way}.failed`, `${title}, failed requests ${how}`, ''),
        row(`${event}.${way}.pause`, `${title}, longest pause ${how}`, 's'),
      ]),
    ),
    ...Object.entries(events).map(([event, title]) =>
      row(`${event}.answered`, `${title}, from the new task’s listening to the last waiting client’s answer`, 'ms'),
    ),
    row('noticed', 'crash, from the kill to the start of the last failed request', 'ms'),
  ]),
  async run(bench) {
    await bench.stage.clear();
    for (const contestant of bench.stage.engines) {
      await bench.attempt(`services of ${contestant}`, async () => {
        bench.say(`starting three hosts: ${contestant}`);
        const options = { contestant, ...bench.stage.program(contestant), nodes: 3 };
        await using swarm = bench.stage.keep(await Swarm.start(options));
        await (await Scene.prepare(bench, swarm)).run();
      });
    }
    await using made = new AsyncDisposableStack();
    const nomad = await startNomad(bench, made, 3);
    if (nomad === undefined) return;
    await bench.attempt('update of Nomad', async () => {
      for await (const seconds of updateService(nomad, bench.rounds()))
        bench.record('ordinary.update.port.pause', 'nomad', seconds);
    });
  },
};

class Scene {
  readonly #bench: Bench;
  readonly #swarm: Swarm;
  readonly #client: Member;
  /** Each has the next published port. */
  readonly #services: readonly string[];

  private constructor(bench: Bench, swarm: Swarm, client: Member, services: readonly string[]) {
    this.#bench = bench;
    this.#swarm = swarm;
    this.#client = client;
    this.#services = services;
  }

  /** Each crash has a service of its own, because its task has to be older than the wait. */
  static async prepare(bench: Bench, swarm: Swarm): Promise<Scene> {
    const services = ['host', 'update', ...Array.from(bench.rounds(), (round) => `crash${round}`)];
    await swarm.createNetwork(network);
    await swarm.createService({ name: 'client', network, replicas: 1, constraints: ['node.role==manager'] });
    for (const [index, name] of services.entries()) {
      const published = { PublishMode: 'ingress', PublishedPort: firstPort + index, TargetPort: 80 } as const;
      const wish = { name, network, replicas: 1, constraints: ['node.role==worker'], command: ['sh', '-c', server] };
      await swarm.createService({ ...wish, ports: swarm.hasBalancer ? [published] : [] });
    }
    for (const name of services) await swarm.running(name, 1);
    return new Scene(bench, swarm, (await swarm.soleTask('client', network)).member, services);
  }

  async run(): Promise<void> {
    for (const _round of this.#bench.rounds()) await this.#step('update', 'update');
    for (const round of this.#bench.rounds()) await this.#step('crash', `crash${round}`);
    // Their tasks would move, too.
    const others = this.#services.filter((name) => name !== 'host');
    for (const name of others) await this.#swarm.removeService(name);
    for (const name of others) await this.#swarm.gone(name);
    await this.#step('host', 'host');
  }

  async #step(event: Event, service: string): Promise<void> {
    const what = `${events[event]} of ${this.#swarm.contestant}`;
    this.#bench.say(what);
    await this.#bench.attempt(what, () => this.#measure(event, service));
  }

  async #measure(event: Event, service: string): Promise<void> {
    const swarm = this.#swarm;
    const old = await swarm.soleTask(service, network);
    // The namespace of a new task drops its refusals, which would hide a part of a crash.
    if (event === 'crash') await swarm.warmedUp(old.member.startedAt);
    await using running = new AsyncDisposableStack();
    const callers = await Promise.all(
      this.#routes(service).map(async ([way, from, target]) => ({ way, stop: await call(running, from, target) })),
    );
    await sleep(1000);
    const causedAt = Date.now();
    await this.#cause(event, service, old.member);
    const { member } = await swarm.soleTask(service, network, old.id);
    await sleep(Math.max(0, member.startedAt + startSeconds * 1000 - Date.now()) + afterMs);
    const results = await Promise.all(callers.map(async ({ way, stop }) => ({ way, calls: await stop() })));
    for (const { way, calls } of results) {
      if (!(readyAt(calls.at(-1)) > member.startedAt)) throw new Error(`the new task does not answer ${ways[way]}`);
      this.#bench.say(`${ways[way]}: ${summary(calls)}`);
      this.#record(`${event}.${way}.failed`, calls.filter(({ error }) => error).length);
      this.#record(`${event}.${way}.pause`, longestPauseMs(calls) / 1000);
    }
    if (!swarm.hasBalancer) return;
    const calls = results.flatMap((result) => result.calls);
    const delays = delaysMs(calls);
    if (delays.length > 0) this.#record(`${event}.answered`, Math.max(...delays));
    const lostMs = calls.filter(({ error }) => error).map(({ began }) => began - causedAt);
    if (event === 'crash') this.#record('noticed', Math.max(0, ...lostMs));
  }

  /** Without a balancer, the client looks up the task's own address, as with `endpoint_mode: dnsrr`. */
  #routes(service: string): [Way, namespace: string, target: string][] {
    const swarm = this.#swarm;
    if (!swarm.hasBalancer) return [['name', this.#client.namespace, `tasks.${service}:80`]];
    return [
      ['name', this.#client.namespace, `${service}:80`],
      ['port', swarm.namespace('outside'), `${swarm.address('node1')}:${firstPort + this.#services.indexOf(service)}`],
    ];
  }

  async #cause(event: Event, service: string, member: Member): Promise<void> {
    if (event === 'update') await this.#swarm.forceUpdate(service);
    else if (event === 'crash') process.kill(member.pid, 'SIGKILL');
    else this.#swarm.cluster.setReachable([member.host], false);
  }

  #record(id: string, value: number): void {
    this.#bench.record(`ordinary.${id}`, this.#swarm.contestant, value);
  }
}

/** @returns when the task that answered began to listen, in milliseconds since 1970 and to 10 ms. NaN without an answer. */
const readyAt = (answered: Call | undefined): number => Date.now() + (Number(answered?.answer) - uptime()) * 1000;

/** @returns how long after its task began to listen each request was answered that had waited for it. */
const delaysMs = (calls: readonly Call[]): number[] =>
  calls.flatMap((each) => (each.began < readyAt(each) ? each.ended - readyAt(each) : []));

/** The causes behind the rows, for the terminal. */
function summary(calls: readonly Call[]): string {
  const counts = [...Map.groupBy(calls, ({ error }) => error ?? 'answered')].map(
    ([what, own]) => `${own.length} ${what}`,
  );
  const delays = delaysMs(calls);
  const [middle, most] = [median(delays), Math.max(...delays)].map(Math.round);
  return (
    counts.join(', ') +
    (delays.length > 0
      ? `; ${delays.length} waited: answered ${middle} ms after the task listened, at most ${most}`
      : '')
  );
}
