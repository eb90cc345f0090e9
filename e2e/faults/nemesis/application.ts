/** Redis with a volume, a web service and a client on each host. A writer outside appends numbers to a list. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { allProcesses, livenessOf, processFile } from '../../../packages/skein/src/base/host/processes.ts';
import { type Cluster, eventually } from '../../support/cluster.ts';
import { layerOf, programFiles, writeImages, writeLayer } from '../../support/images.ts';
import { writeUbuntuRootfs } from '../../support/ubuntu.ts';

export const hosts = ['node1', 'node2', 'node3'];
export const addressOf = (host: string): string => `172.31.1.${5 + hosts.indexOf(host)}`;
export const create = 'docker service create -q --no-resolve-image --restart-delay 1s --stop-grace-period 2s --name';
const redis = 'redis-server --dir /data --appendonly yes --appendfsync always --protected-mode no';

export class Application implements Disposable {
  readonly #cluster: Cluster;
  readonly #directory = mkdtempDisposableSync(join(tmpdir(), 'skein-nemesis-'));
  readonly #journal = join(this.#directory.path, 'acknowledged');
  readonly #watching: NodeJS.Timeout;
  /** The hosts of each moment at which two servers ran. */
  readonly twoWriters = new Set<string>();
  /** Where the database ran last. */
  home = '';

  private constructor(cluster: Cluster) {
    this.#cluster = cluster;
    const writer = join(import.meta.dirname, 'writer.ts');
    cluster.start('outside', [process.execPath, writer, this.#journal, ...hosts.map(addressOf)]);
    this.#watching = setInterval(() => {
      const servers = this.#servers();
      this.home = servers[0] ?? this.home;
      // One may have ended, and the next one started, during the first look.
      if (servers.length > 1 && this.#servers().length > 1) this.twoWriters.add(servers.join());
    }, 500).unref();
  }

  static async loadImage(cluster: Cluster): Promise<void> {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-nemesis-'));
    const at = (name: string): string => join(directory.path, name);
    await writeUbuntuRootfs(at('rootfs.tar'));
    const programs = { ...programFiles('/usr/bin/redis-server'), ...programFiles('/usr/bin/redis-cli') };
    const layers = [await layerOf(at('rootfs.tar')), await writeLayer(at('redis.tar'), programs)];
    await writeImages(at('images.tar'), [{ name: 'ubuntu:latest', layers, config: { Env: ['PATH=/usr/bin:/bin'] } }]);
    await Promise.all(hosts.map((host) => cluster.mustAsync(host, `docker load -i ${at('images.tar')}`)));
  }

  static async deploy(cluster: Cluster): Promise<Application> {
    cluster.must('node1', 'docker network create -d overlay net');
    const services = [
      `db -p 6379:6379 --mount src=data,dst=/data ubuntu ${redis}`,
      'web --replicas 3 -p 8080:80 ubuntu httpd -f -h /etc',
      'client --mode global ubuntu sleep infinity',
    ];
    const deploy = (service: string) =>
      cluster.mustAsync('node1', `${create} ${service.replace(' ', ' --network net ')}`);
    await Promise.all(services.map(deploy));
    // So that faults hit a move in each of its phases.
    cluster.must('node1', 'skein service exec db dd if=/dev/urandom of=/data/ballast bs=1M count=60');
    const application = new Application(cluster);
    await eventually('the writer writes', () => application.#acknowledged().length > 0 && application.home !== '');
    return application;
  }

  /** Runs redis-cli in the database's container. */
  ask(...words: string[]): Promise<string> {
    const id = this.#cluster.must(this.home, 'docker ps -qf name=^db').trim();
    return this.#cluster.mustAsync(this.home, ['docker', 'exec', id, 'redis-cli', ...words]);
  }

  /** @returns the number of acknowledged writes. */
  async assertWhole(): Promise<number> {
    assert.deepEqual([...this.twoWriters], [], 'two writers');
    const before = this.#acknowledged();
    const stored = new Set((await this.ask('lrange', 'log', '0', '-1')).split('\n'));
    assert.deepEqual(before.filter((number) => !stored.has(number)).slice(0, 20), [], 'lost writes');
    await eventually('the writer gets an answer', () => this.#acknowledged().length > before.length, 10_000);
    return before.length;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#watching);
    this.#directory.remove();
  }

  #acknowledged(): string[] {
    return readFileSync(this.#journal, 'utf8').split('\n').slice(0, -1);
  }

  /** @returns the host of each server. Its children, which rewrite its log, are not the first process of their container. */
  #servers(): string[] {
    const isServer = (pid: number): boolean =>
      processFile(pid, 'comm') === 'redis-server\n' && /^NSpid:.*\d\s+1$/m.test(processFile(pid, 'status'));
    const cgroups = allProcesses()
      .filter((pid) => isServer(pid) && livenessOf(pid) === 'alive')
      .map((pid) => processFile(pid, 'cgroup'));
    return cgroups.flatMap((text) => hosts.filter((host) => text.includes(`${this.#cluster.lab.host(host).cgroup}/`)));
  }
}
