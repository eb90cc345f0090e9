/** Hosts that each run Nomad's agent and a dockerd outside any swarm. */
import { callApi } from '../../../e2e/support/api.ts';
import { Cluster, eventually } from '../../../e2e/support/cluster.ts';
import { type Engine, Engines } from '../../../e2e/support/engines.ts';
import { labCgroups, removeCgroups } from '../../../packages/skein/src/lab/processes.ts';
import { labName } from '../lab-name.ts';
import { inBatches, pollMs, readyTimeoutMs } from '../swarm.ts';
import { baseline, checkVersions } from '../versions.ts';
import { serverHost, startAgent } from './agent.ts';
import { callNomad } from './api.ts';
import { image, type JobWish, jobOf } from './job.ts';

/** The agents create it at the root of the machine's hierarchies, outside the lab's. */
const cgroup = '/nomad';

/** Nomad's word for a task. */
export interface Allocation {
  readonly ID: string;
  readonly NodeName: string;
  readonly DesiredStatus: string;
  readonly ClientStatus: string;
}

interface Node {
  readonly Status: string;
  readonly Drivers: { readonly docker?: { readonly Healthy: boolean } } | null;
}

export class NomadCluster implements AsyncDisposable {
  readonly cluster: Cluster;
  readonly #engines: Engines;
  /** An earlier one may belong to a Nomad of this machine. */
  readonly #ownsCgroup = labCgroups(cgroup).length === 0;

  private constructor(cluster: Cluster, nodes: number) {
    this.cluster = cluster;
    this.#engines = new Engines(cluster, Array<Engine>(nodes).fill('dockerd'), baseline);
  }

  /** Resolves when each host can run the image. */
  static async start(nodes: number): Promise<NomadCluster> {
    const cluster = await Cluster.start(labName('nomad'), nodes, { daemons: false });
    cluster.skipFinalChecks();
    const nomad = new NomadCluster(cluster, nodes);
    try {
      await nomad.#assemble();
    } catch (error) {
      await nomad[Symbol.asyncDispose]();
      throw error;
    }
    return nomad;
  }

  get hosts(): readonly string[] {
    return this.#engines.hosts;
  }

  /** Path of a host's network namespace. */
  namespace(host: string): string {
    return this.cluster.lab.host(host).networkNamespace;
  }

  /** Creates or updates a job. */
  async submit(wish: JobWish): Promise<void> {
    await this.#call('POST', '/jobs', { Job: jobOf(wish) });
  }

  /** Waits until the server counts this many running tasks of a job. */
  async running(job: string, tasks: number): Promise<void> {
    await until(`${tasks} tasks of ${job} run`, async () => {
      const { Summary } = await this.#call<{ Summary: Record<string, { Running: number }> }>(
        'GET',
        `/job/${job}/summary`,
      );
      return Summary[job]?.Running === tasks;
    });
  }

  /** Waits until the only task of a job runs. @param former the ID of a task that does not count. */
  soleTask(job: string, former?: string): Promise<Allocation> {
    const runs = ({ ID, DesiredStatus, ClientStatus }: Allocation): boolean =>
      ID !== former && DesiredStatus === 'run' && ClientStatus === 'running';
    return until(`a task of ${job} runs`, async () =>
      (await this.#call<Allocation[]>('GET', `/job/${job}/allocations`)).find(runs),
    );
  }

  /** Waits until Nomad has ended its watch over the job's new tasks. */
  async deployed(job: string): Promise<void> {
    await until(`${job} is deployed`, async () => {
      const deployment = await this.#call<{ Status: string } | null>('GET', `/job/${job}/deployment`);
      return deployment?.Status === 'successful';
    });
  }

  /** Removes the only job, and waits until its containers are gone. */
  async remove(job: string): Promise<void> {
    await this.#call('DELETE', `/job/${job}?purge=true`);
    for (const host of this.hosts) {
      await until(`${host} has no container`, async () => {
        const { body } = await callApi(this.#engines.socket(host), 'GET', '/containers/json?all=1');
        return Array.isArray(body) && body.length === 0;
      });
    }
    // Otherwise, the agents would delete the old tasks' files while they start the next ones.
    await until('the server has no tasks', async () => {
      await this.#call('PUT', '/system/gc');
      return (await this.#call<Allocation[]>('GET', '/allocations')).length === 0;
    });
  }

  /** Gives each host the image. Nomad deletes it three minutes after its last task. */
  async loadImage(): Promise<void> {
    await this.cluster.importUbuntu(this.hosts, (host) => this.#engines.docker(host, []));
    await inBatches(this.hosts, (host) =>
      this.cluster.mustAsync(host, this.#engines.docker(host, `tag ubuntu:latest ${image}`)),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
    if (this.#ownsCgroup) await removeCgroups(cgroup);
  }

  #call<T>(method: string, path: string, body?: object): Promise<T> {
    return callNomad(this.namespace(serverHost), method, path, body);
  }

  async #assemble(): Promise<void> {
    await inBatches(this.hosts, (host) => this.#engines.start(host));
    await checkVersions(this.#engines, serverHost);
    await this.loadImage();
    await startAgent(this.cluster, serverHost);
    // An agent that finds no leader tries again only after 15 to 30 s.
    await this.#ready(1);
    for (const host of this.hosts.slice(1)) await startAgent(this.cluster, host);
    await this.#ready(this.hosts.length);
  }

  async #ready(count: number): Promise<void> {
    const isReady = ({ Status, Drivers }: Node): boolean => Status === 'ready' && Drivers?.docker?.Healthy === true;
    const hasAll = async () => (await this.#call<Node[]>('GET', '/nodes')).filter(isReady).length === count;
    await eventually(`Nomad: ${count} nodes are ready`, hasAll, readyTimeoutMs);
  }
}

const until = <T>(what: string, probe: () => Promise<T>) => eventually(`Nomad: ${what}`, probe, readyTimeoutMs, pollMs);
