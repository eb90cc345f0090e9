/**
 * kill -9 of skeind at random points of a user's requests. The daemon of one or both nodes is killed somewhere in the
 * middle and started again, and the request must still take effect. Each round ends by removing everything.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../../packages/gossip/src/simulation/seeded-random.ts';
import type { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/patience.ts';

/** A user's request and its expected result. */
interface Act {
  readonly name: string;
  readonly host: string;
  /** Commands. A command that a kill interrupted is repeated. */
  readonly commands: readonly (readonly string[])[];
  /** The kill comes within this time after the request. */
  readonly killWithinMs: number;
  /** Whose daemons the first round kills. Further rounds draw them. */
  readonly victims: readonly Node[];
  /** @returns undefined once the result is complete, otherwise what is missing. */
  readonly missing: () => string | undefined;
}

const nodes = ['node1', 'node2'] as const;
type Node = (typeof nodes)[number];
const address = { node1: '172.31.1.5', node2: '172.31.1.6' };
const meshPort = 8081;
const hostPort = 9001;
const awayMs = 500;
/** The engine's answers to a repeated command whose first attempt took effect. */
const doneBefore = /already (exists|in use)|is already in use|No such container|not found|name conflicts/;
const webServer =
  'mkdir -p /www; hostname > /www/index.html; trap "exit 0" TERM; httpd -p 80 -h /www; sleep 100000 & wait';

/** @param tasks lines that begin with the node and end with ports of mode host, if any. */
function publishedPorts(tasks: readonly string[]): (readonly [Node, number])[] {
  const own = tasks.flatMap((task) => {
    const port = /\*:(\d+)->80\/tcp/.exec(task)?.[1];
    const node = nodes.find((name) => task.startsWith(`${name} `));
    return port === undefined || node === undefined ? [] : [[node, Number(port)] as const];
  });
  return own.length > 0 ? own : nodes.map((node) => [node, meshPort] as const);
}

function nameOf(command: readonly string[]): string {
  return command.find((word) => word.startsWith('--name='))?.slice('--name='.length) ?? '';
}

export class Kills {
  readonly #cluster: Cluster;
  readonly #random: () => number;

  /** @param seed repeats requests and kills in the same order. The machine's timing still varies. */
  constructor(cluster: Cluster, seed: number) {
    this.#cluster = cluster;
    this.#random = seededRandom(seed).next;
    cluster.must('node1', 'docker secret create word -', { input: 'hush' });
    cluster.must('node1', 'docker config create text -', { input: 'as it is' });
  }

  /** Creates what stays after the first round: docker_gwbridge, skein0 and the like. */
  async warmUp(): Promise<void> {
    const [first, ...others] = this.#acts(0, 'node1').filter(({ name }) => !/scale|update/.test(name));
    const elsewhere = this.#acts(0, 'node2').filter(({ name }) => name.startsWith('plain'));
    for (const act of [first, ...elsewhere, ...others]) if (act) await this.#complete(act, this.#ask(act));
  }

  /** Creates, changes and removes a service with its network, and standalone containers, with a kill in each step. */
  async play(round: number, say: (line: string) => void): Promise<void> {
    const { lab } = this.#cluster;
    for (const act of this.#acts(round, this.#pick(nodes))) {
      const drawn = this.#random() < 0.2 ? nodes : [this.#pick(nodes)];
      const victims = round === 1 ? act.victims : drawn;
      const killAfter = Math.floor(this.#random() * act.killWithinMs);
      say(`${act.name}: ${victims.join(' and ')} killed after ${killAfter} ms`);
      const kill = async (): Promise<void> => {
        await sleep(killAfter);
        await Promise.all(victims.map((node) => lab.stopDaemon(node, 'SIGKILL')));
        await sleep(this.#random() * awayMs);
        await Promise.all(victims.map((node) => lab.startDaemon(node)));
      };
      await this.#complete(act, Promise.all([this.#ask(act), kill()]));
    }
  }

  #acts(number: number, plainHost: Node): Act[] {
    const [network, service] = [`net${number}`, `web${number}`];
    const published = number % 2 === 1 ? `${meshPort}:80` : 'mode=host,target=80';
    const update = (...words: string[]): string[] => ['service', 'update', '--detach', '--quiet', ...words, service];
    return [
      {
        name: 'create',
        host: 'node1',
        commands: [
          ['network', 'create', '--driver=overlay', '--attachable', network],
          [
            ...['service', 'create', '--detach', '--quiet', '--no-resolve-image', `--name=${service}`],
            ...[`--network=${network}`, '--replicas=2', `--publish=${published}`, '--secret=word', '--config=text'],
            ...['--update-monitor=100ms', '--stop-grace-period=1s', 'ubuntu', 'sh', '-c', webServer],
          ],
        ],
        killWithinMs: 2000,
        victims: ['node1'],
        missing: () => this.#missingTasks(service, 2),
      },
      {
        name: 'plain create',
        host: plainHost,
        commands: [
          ['run', '--detach', '--name=attached', `--network=${network}`, 'ubuntu', 'sleep', '100000'],
          ['run', '--detach', '--name=bridged', `--publish=${hostPort}:80`, 'ubuntu', 'sh', '-c', webServer],
          ['create', '--name=made', '--volume=/anonymous', 'ubuntu', 'true'],
        ],
        killWithinMs: 1000,
        victims: [plainHost],
        missing: () => this.#missingPlain(plainHost, service),
      },
      {
        name: 'scale up',
        host: 'node1',
        commands: [['service', 'scale', '--detach', `${service}=4`]],
        killWithinMs: 2000,
        victims: ['node2'],
        missing: () => this.#missingTasks(service, 4),
      },
      {
        name: 'update',
        host: 'node1',
        commands: [
          update(
            `--env-add=ROUND=${number}`,
            '--update-parallelism=2',
            `--update-order=${this.#pick(['start-first', 'stop-first'])}`,
          ),
        ],
        killWithinMs: 6000,
        victims: nodes,
        missing: () => this.#missingTasks(service, 4, `ROUND=${number}`),
      },
      {
        name: 'scale down',
        host: 'node1',
        commands: [['service', 'scale', '--detach', `${service}=2`]],
        killWithinMs: 3500,
        victims: ['node1'],
        missing: () => this.#missingTasks(service, 2),
      },
      {
        name: 'plain remove',
        host: plainHost,
        commands: ['attached', 'bridged', 'made'].map((name) => ['rm', '--force', '--volumes', name]),
        killWithinMs: 1000,
        victims: [plainHost],
        missing: () => this.#leftPlain(plainHost),
      },
      {
        name: 'remove',
        host: 'node1',
        commands: [['service', 'rm', service]],
        killWithinMs: 4000,
        victims: ['node2'],
        missing: () => this.#leftNetwork(network),
      },
    ];
  }

  async #complete(act: Act, request: Promise<unknown>): Promise<void> {
    await request;
    await until(`${act.name} takes effect`, () => {
      const missing = act.missing();
      return missing === undefined || assert.fail(missing);
    });
  }

  /** Runs the commands one by one, and repeats a command if the daemon was killed meanwhile, as a user would. */
  async #ask({ host, commands }: Act): Promise<void> {
    const docker = (words: readonly string[]) => this.#cluster.runAsync(host, ['docker', ...words]);
    for (const command of commands) {
      const first = await docker(command);
      if (first.exitCode === 0) continue;
      await until(`docker ${command.join(' ')} (first: ${first.stderr.trim()})`, async () => {
        // `run` consists of two requests, and the first may have succeeded.
        if (command[0] === 'run') await docker(['rm', '--force', nameOf(command)]);
        const { exitCode, stderr } = await docker(command);
        return exitCode === 0 || (command[0] !== 'run' && doneBefore.test(stderr)) || assert.fail(stderr);
      });
    }
  }

  #missingTasks(service: string, count: number, variable = ''): string | undefined {
    const listed = this.#docker(
      'node1',
      ...['service', 'ps', '--filter=desired-state=running', '--no-trunc'],
      '--format={{.Node}} {{.CurrentState}} {{.Error}} {{.Ports}}',
      service,
    );
    const tasks = listed.split('\n').filter(Boolean);
    if (tasks.length !== count || !tasks.every((task) => task.includes(' Running '))) return `tasks:\n${listed}`;
    const status = this.#docker('node1', 'service', 'inspect', '--format={{json .UpdateStatus}}', service);
    if (status.includes('"updating"')) return status;
    for (const node of nodes) {
      const wanted = tasks.filter((task) => task.startsWith(`${node} `)).length;
      const filter = `--filter=label=com.docker.swarm.service.name=${service}`;
      const ids = this.#docker(node, 'ps', '--quiet', filter).split('\n').filter(Boolean);
      if (ids.length !== wanted) return `${node} runs ${ids.length} containers for ${wanted} tasks`;
      for (const id of ids) {
        const env = this.#docker(node, 'inspect', '--format={{.Config.Env}}', id);
        if (!env.includes(variable)) return `${id} of ${node} has ${env} without ${variable}`;
        const answer = this.#cluster.run(node, ['docker', 'exec', id, 'nslookup', `tasks.${service}`]).stdout;
        const names = answer.match(/^Address:? .*10\.\d+\.\d+\.\d+$/gm) ?? [];
        if (names.length !== count) return `${id} of ${node} is told:\n${answer}`;
      }
    }
    for (const [node, port] of publishedPorts(tasks))
      if (!this.#answers(address[node], port)) return `port ${port} of ${node} does not answer`;
    return undefined;
  }

  #missingPlain(host: Node, service: string): string | undefined {
    const listed = this.#plain(host);
    if (listed !== 'attached running\nbridged running\nmade created\n') return `containers:\n${listed}`;
    const named = this.#cluster.run(host, ['docker', 'exec', 'attached', 'nslookup', service]);
    if (!/^Address:? .*10\.\d+\.\d+\.\d+$/m.test(named.stdout)) return `${service} is not known:\n${named.stdout}`;
    return this.#answers(address[host], hostPort) ? undefined : `port ${hostPort} of ${host} does not answer`;
  }

  #leftPlain(host: string): string | undefined {
    const listed = this.#plain(host);
    return listed === '' ? undefined : `containers:\n${listed}`;
  }

  /** A user can only remove the network once its tasks are gone. */
  #leftNetwork(network: string): string | undefined {
    const { stderr } = this.#cluster.run('node1', ['docker', 'network', 'rm', network]);
    const listed = nodes
      .map((node) => this.#docker(node, 'network', 'ls', '--quiet', `--filter=name=${network}`))
      .join('');
    return listed === '' ? undefined : `network ${network} is there: ${stderr}`;
  }

  /** Names and states of standalone containers. */
  #plain(host: string): string {
    return this.#docker(host, 'ps', '--all', '--format={{.Names}} {{.State}}')
      .split('\n')
      .filter((line) => /^(attached|bridged|made) /.test(line))
      .sort()
      .map((line) => `${line}\n`)
      .join('');
  }

  #answers(host: string, port: number): boolean {
    const words = ['timeout', '3', 'busybox', 'wget', '-q', '-O', '-', `http://${host}:${port}/`];
    return this.#cluster.run('outside', words).exitCode === 0;
  }

  #docker(host: string, ...words: string[]): string {
    return this.#cluster.must(host, ['docker', ...words]);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#random() * choices.length)] as T;
  }
}
