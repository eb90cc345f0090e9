/** Changes of a running cluster, as its users make them all day. */
import { type Cluster, eventually } from '../../support/cluster.ts';

const most = { replicas: 5, networks: 3, containers: 3 } as const;
const server = ['ubuntu', 'httpd', '-f', '-p', '80'];
const client = 'while sleep 1; do wget -q -T 2 -O /dev/null http://churn/; done';

type Change = () => string | Promise<string>;

/** Makes random changes, most of which are still in progress when the next one comes. */
export class Churn {
  readonly #cluster: Cluster;
  readonly #random: () => number;
  /** Networks that it has created, each with a service of the same name. BOUNDED by `most`. */
  readonly #networks: string[] = [];
  /** Standalone containers, with their hosts. BOUNDED by `most`. */
  readonly #containers: { readonly host: string; readonly id: string }[] = [];
  readonly #changes: readonly Change[];
  #number = 0;

  constructor(cluster: Cluster, random: () => number) {
    this.#cluster = cluster;
    this.#random = random;
    this.#docker('network create -d overlay --attachable churn');
    this.#create('churn', '--publish 8090:80 --replicas 3', server);
    this.#create('churn-client', '--mode global', ['ubuntu', 'sh', '-c', client]);
    this.#changes = [
      () => this.#update('--force'),
      () => this.#update('--env-add CHANGED=$', '--update-order start-first'),
      () => this.#update('--update-parallelism 0 --env-add CHANGED=$'),
      () => this.#docker(`service scale${this.#detach()} churn=${1 + this.#below(most.replicas)}`),
      () => this.#restart('SIGTERM'),
      () => this.#restart('SIGKILL'),
      () => this.#changeNetworks(),
      () => this.#changeNetworks(),
      () => this.#changeContainers(),
    ];
  }

  /** Makes one change. @returns what it was. */
  async change(): Promise<string> {
    this.#number += 1;
    return (await this.#pick(this.#changes)?.()) ?? '';
  }

  /** Removes everything that it has created. */
  end(): void {
    for (const { host, id } of this.#containers) this.#cluster.must(host, `docker rm --force ${id}`);
    this.#docker(`service rm churn churn-client ${this.#networks.join(' ')}`.trim());
  }

  #below(limit: number): number {
    return Math.floor(this.#random() * limit);
  }

  #pick<T>(list: readonly T[]): T | undefined {
    return list[this.#below(list.length)];
  }

  /** Most changes are still in progress when the command ends. */
  #detach(): string {
    return this.#random() < 0.7 ? ' --detach' : '';
  }

  #docker(command: string): string {
    this.#cluster.must('node1', `docker ${command}`);
    return command;
  }

  #create(name: string, options: string, command: readonly string[], network = 'churn'): void {
    const words = `docker service create --quiet --no-resolve-image --name ${name} --network ${network} ${options}`;
    this.#cluster.must('node1', [...words.split(' '), '--stop-grace-period', '1s', ...command]);
  }

  #update(...options: string[]): string {
    return this.#docker(
      `service update --quiet${this.#detach()} ${options.join(' ')} churn`.replace('$', `${this.#number}`),
    );
  }

  async #restart(signal: 'SIGTERM' | 'SIGKILL'): Promise<string> {
    const { lab } = this.#cluster;
    const host = this.#pick(lab.hosts())?.name ?? '';
    await lab.stopDaemon(host, signal);
    await lab.startDaemon(host);
    return `${signal} and restart of skeind on ${host}`;
  }

  async #changeNetworks(): Promise<string> {
    if (this.#below(most.networks) < this.#networks.length) {
      const name = this.#networks.shift() ?? '';
      this.#docker(`service rm ${name}`);
      // Its tasks use the network until they have stopped.
      await eventually(`network ${name} is removed`, () => this.#docker(`network rm ${name}`));
      return `removed service and network ${name}`;
    }
    const name = `churn${this.#number}`;
    this.#docker(`network create -d overlay ${name}`);
    this.#create(name, `--replicas 2${this.#detach()}`, server, name);
    this.#networks.push(name);
    return `created network ${name} and a service`;
  }

  #changeContainers(): string {
    if (this.#below(most.containers) < this.#containers.length) {
      const { host, id } = this.#containers.shift() ?? { host: '', id: '' };
      this.#cluster.must(host, `docker rm --force ${id}`);
      return `removed a container on ${host}`;
    }
    const host = this.#pick(this.#cluster.lab.hosts())?.name ?? '';
    const id = this.#cluster.must(host, `docker run --detach --network churn ubuntu sleep infinity`).trim();
    this.#containers.push({ host, id });
    return `started a container on ${host}`;
  }
}
