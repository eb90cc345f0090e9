/** One of the two engines that the differential test compares. Each is the only manager of its own swarm. */
import { join } from 'node:path';
import { type Answer, callApi } from '../../support/api.ts';
import { type Cluster, CommandError, type Outcome } from '../../support/cluster.ts';
import { dockerdSocket, startDockerd } from '../../support/dockerd.ts';

const commandSeconds = '120';

export type EngineName = 'skein' | 'dockerd';

export class Engine {
  readonly cluster: Cluster;
  readonly name: EngineName;
  readonly host: string;

  private constructor(cluster: Cluster, name: EngineName, host: string) {
    this.cluster = cluster;
    this.name = name;
    this.host = host;
  }

  /** Starts the engine on a host without one, and gives it the image `ubuntu` and a swarm. */
  static async start(cluster: Cluster, name: EngineName, host: string): Promise<Engine> {
    if (name === 'skein') await cluster.lab.startDaemon(host);
    else await startDockerd(cluster, host, { current: true });
    const engine = new Engine(cluster, name, host);
    await cluster.importUbuntu([host], () => engine.#client);
    await engine.docker('swarm init --advertise-addr eth0');
    return engine;
  }

  get #client(): string[] {
    return this.name === 'skein' ? ['docker'] : ['docker', '-H', dockerdSocket];
  }

  /** Runs `docker`. `words` is split at spaces, `more` is not. */
  attempt(words: string, ...more: string[]): Promise<Outcome> {
    const command = ['timeout', commandSeconds, ...this.#client, ...words.split(' ').filter(Boolean), ...more];
    return this.cluster.start(this.host, command).finished;
  }

  /** Like `attempt`. @returns the trimmed output. @throws CommandError if the command fails. */
  async docker(words: string, ...more: string[]): Promise<string> {
    const outcome = await this.attempt(words, ...more);
    if (outcome.exitCode !== 0) throw new CommandError(this.host, [`docker ${words}`, ...more], outcome);
    return outcome.stdout.trim();
  }

  /** Path of the API's socket as this process sees it. */
  get socket(): string {
    const { paths } = this.cluster.lab.host(this.host);
    return this.name === 'skein' ? paths.socket : join(paths.run, 'docker.sock');
  }

  api(method: string, path: string, body?: object | string): Promise<Answer> {
    return callApi(this.socket, method, path, body);
  }
}
