/** A swarm whose hosts all run the same engine, driven by the Engine API. */
import { setTimeout as sleep } from 'node:timers/promises';
import { callApi } from '../../e2e/support/api.ts';
import { Cluster, eventually } from '../../e2e/support/cluster.ts';
import { type Engine, Engines } from '../../e2e/support/engines.ts';
import { defaultWaitMs } from '../../packages/skein/src/base/labels/index.ts';
import type { Contestant } from '../contestants.ts';
import type { Place } from '../probe.ts';
import type { Program } from './engines.ts';
import { labName } from './lab-name.ts';
import { defaultSegment, limitSegments } from './links.ts';
import { baseline, checkVersions } from './versions.ts';

const managerAddress = '172.31.1.5';
const api = '/v1.44';
const defaultImage = 'ubuntu:latest';
/** A shell that ends on the stop signal. As process 1, `sleep` alone would ignore it. */
export const sleeper = ['sh', '-c', 'trap "exit 0" TERM; sleep 100000 & wait'];
/** Number of engines that start or join at a time. */
const batch = 4;
export const readyTimeoutMs = 120_000;
/** From a container's start until its daemon has ended its warm-up. */
const warmUpMs = defaultWaitMs + 2000;

/** The options of a service that the benchmark needs. */
export interface ServiceWish {
  readonly name: string;
  readonly image?: string;
  /** undefined means one task on each node. */
  readonly replicas?: number;
  /** By default, it only waits for the stop signal. */
  readonly command?: readonly string[];
  readonly network?: string;
  readonly aliases?: readonly string[];
  readonly constraints?: readonly string[];
  readonly ports?: readonly { PublishMode: 'ingress' | 'host'; PublishedPort: number; TargetPort: number }[];
}

export interface SwarmOptions extends Program {
  readonly contestant: Contestant;
  readonly nodes: number;
  /** The first hosts are managers. Default: one. */
  readonly managers?: number;
  /** Tells apart the labs of one contestant that exist at the same time. */
  readonly lab?: string;
}

/** The part of `docker inspect` that is read here. */
interface Inspected {
  readonly Id: string;
  readonly State: { readonly Pid: number; readonly StartedAt: string };
  readonly NetworkSettings: { readonly Networks: Readonly<Record<string, { readonly IPAddress: string }>> };
}

/** A running container to measure from. */
export interface Member extends Place {
  readonly host: string;
  readonly pid: number;
  /** Milliseconds since 1970. */
  readonly startedAt: number;
}

/** The part of a task that is read here. */
interface Task {
  readonly ID: string;
  readonly NodeID: string;
  readonly DesiredState: string;
  readonly Status: { readonly State: string; readonly ContainerStatus?: { readonly ContainerID: string } };
}

interface RunningTask {
  readonly id: string;
  /** Its node's ID. */
  readonly node: string;
  readonly member: Member;
}

export class Swarm implements AsyncDisposable {
  readonly contestant: Contestant;
  readonly engine: Engine;
  readonly cluster: Cluster;
  readonly engines: Engines;

  private constructor(options: SwarmOptions, cluster: Cluster) {
    this.contestant = options.contestant;
    this.engine = options.engine;
    this.cluster = cluster;
    this.engines = new Engines(cluster, Array<Engine>(options.nodes).fill(options.engine), baseline);
  }

  get hosts(): readonly string[] {
    return this.engines.hosts;
  }

  /** dockerd's virtual IPs and routing mesh need IPVS, which not every kernel has. */
  get hasBalancer(): boolean {
    return this.engine === 'skeind';
  }

  /** Creates the hosts, starts the engines, loads the image, and joins all hosts to node1's swarm. */
  static async start(options: SwarmOptions): Promise<Swarm> {
    const name = labName(options.lab ?? options.contestant);
    const cluster = await Cluster.start(name, options.nodes, { daemons: false, skein: options.skein });
    cluster.skipFinalChecks();
    const swarm = new Swarm(options, cluster);
    try {
      await swarm.#assemble(options.managers ?? 1);
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
    return swarm;
  }

  /** Calls a host's engine. @throws Error with its response unless it succeeds. */
  async call<T>(host: string, method: string, path: string, body?: object): Promise<T> {
    const answer = await callApi(this.engines.socket(host), method, `${api}${path}`, body);
    if (answer.status >= 400) {
      throw new Error(`${this.engine} of ${host}: ${method} ${path}: ${answer.status} ${JSON.stringify(answer.body)}`);
    }
    return answer.body as T;
  }

  /** Path of a host's network namespace. */
  namespace(host: string): string {
    return this.cluster.lab.host(host).networkNamespace;
  }

  /** A host's address on the underlay. */
  address(host: string): string {
    return this.cluster.lab.hosts().find(({ name }) => name === host)?.address ?? '';
  }

  async createNetwork(name: string, labels: Readonly<Record<string, string>> = {}): Promise<void> {
    await this.call('node1', 'POST', '/networks/create', { Name: name, Driver: 'overlay', Labels: labels });
  }

  async removeNetwork(name: string): Promise<void> {
    await this.until(`network ${name} can be removed`, async () => {
      await this.call('node1', 'DELETE', `/networks/${name}`);
      return true;
    });
  }

  async createService({
    name,
    image = defaultImage,
    replicas,
    command = sleeper,
    network,
    aliases = [],
    constraints = [],
    ports = [],
  }: ServiceWish): Promise<void> {
    await this.call('node1', 'POST', '/services/create', {
      Name: name,
      Mode: replicas === undefined ? { Global: {} } : { Replicated: { Replicas: replicas } },
      EndpointSpec: { Ports: ports.map((port) => ({ Protocol: 'tcp', ...port })) },
      TaskTemplate: {
        ContainerSpec: { Image: image, Args: command },
        Placement: { Constraints: constraints },
        ...(network === undefined ? {} : { Networks: [{ Target: network, Aliases: aliases }] }),
      },
    });
  }

  /** Starts a service with one task for each wish. `made` gets their removal. @returns the containers, in that order. */
  async startTasks(
    made: AsyncDisposableStack,
    network: string,
    wishes: readonly (Pick<ServiceWish, 'name' | 'ports' | 'aliases'> & { readonly host: string })[],
  ): Promise<Member[]> {
    const created: string[] = [];
    made.defer(async () => {
      for (const name of created) await this.removeService(name);
      for (const name of created) await this.gone(name);
    });
    for (const { host, ...wish } of wishes) {
      await this.createService({ ...wish, network, replicas: 1, constraints: [`node.hostname==${host}`] });
      created.push(wish.name);
    }
    for (const name of created) await this.running(name, 1);
    return (await Promise.all(wishes.map(({ host, name }) => this.members(host, name, network)))).flat();
  }

  /** Starts a container as `docker run -p` does. It is removed with `made`. */
  async startContainer(made: AsyncDisposableStack, host: string, port: number, targetPort: number): Promise<Member> {
    const target = `${targetPort}/tcp`;
    const HostConfig = { PortBindings: { [target]: [{ HostPort: String(port) }] } };
    const wish = { Image: defaultImage, Cmd: sleeper, ExposedPorts: { [target]: {} }, HostConfig };
    const { Id } = await this.call<{ Id: string }>(host, 'POST', '/containers/create', wish);
    made.defer(() => this.call(host, 'DELETE', `/containers/${Id}?force=true`));
    await this.call(host, 'POST', `/containers/${Id}/start`);
    return this.member(host, Id, 'bridge');
  }

  /** Like `docker service update --force`. */
  async forceUpdate(name: string, image?: string): Promise<void> {
    type Template = { ForceUpdate?: number; ContainerSpec: { Image: string } };
    type Service = { Version: { Index: number }; Spec: { TaskTemplate: Template } };
    const { Version, Spec } = await this.call<Service>('node1', 'GET', `/services/${name}`);
    const TaskTemplate = { ...Spec.TaskTemplate, ForceUpdate: (Spec.TaskTemplate.ForceUpdate ?? 0) + 1 };
    if (image) TaskTemplate.ContainerSpec.Image = image;
    await this.call('node1', 'POST', `/services/${name}/update?version=${Version.Index}`, { ...Spec, TaskTemplate });
  }

  async removeService(name: string): Promise<void> {
    await this.call('node1', 'DELETE', `/services/${name}`);
  }

  /** Waits until the manager counts this many running tasks of a service. */
  async running(service: string, tasks: number, timeoutMs = readyTimeoutMs): Promise<void> {
    const filters = encodeURIComponent(JSON.stringify({ name: [service] }));
    await this.until(
      `${tasks} tasks of ${service} run`,
      async () => {
        const [found] = await this.call<{ ServiceStatus?: { RunningTasks: number } }[]>(
          'node1',
          'GET',
          `/services?status=true&filters=${filters}`,
        );
        return found?.ServiceStatus?.RunningTasks === tasks;
      },
      timeoutMs,
    );
  }

  tasks(service: string): Promise<Task[]> {
    const filters = encodeURIComponent(JSON.stringify({ service: [service] }));
    return this.call('node1', 'GET', `/tasks?filters=${filters}`);
  }

  /** Waits until the only task of a service runs. @param former the ID of a task that does not count. */
  async soleTask(service: string, network: string, former?: string, timeoutMs = readyTimeoutMs): Promise<RunningTask> {
    const runs = ({ ID, DesiredState, Status }: Task): boolean =>
      ID !== former && DesiredState === 'running' && Status.State === 'running';
    const find = async () => (await this.tasks(service)).find(runs);
    const { ID, NodeID, Status } = await eventually(`${this.engine}: a task of ${service} runs`, find, timeoutMs);
    const { Description } = await this.call<{ Description: { Hostname: string } }>('node1', 'GET', `/nodes/${NodeID}`);
    const member = await this.member(Description.Hostname, Status.ContainerStatus?.ContainerID ?? '', network);
    return { id: ID, node: NodeID, member };
  }

  /**
   * Waits until tasks are no longer new. Until then, Skein watches their sockets, and an nft table sees their packets.
   * @param startedAt when the last of them started, in milliseconds since 1970.
   */
  async warmedUp(startedAt = Date.now()): Promise<void> {
    const leftMs = startedAt + warmUpMs - Date.now();
    if (this.engine === 'skeind' && leftMs > 0) await sleep(leftMs);
  }

  /** Waits until no host has a container of a service. */
  async gone(service: string, timeoutMs = readyTimeoutMs): Promise<void> {
    const filters = serviceFilter(service);
    for (const host of this.hosts) {
      await this.until(
        `${host} has no container of ${service}`,
        async () => (await this.call<unknown[]>(host, 'GET', `/containers/json?all=1&filters=${filters}`)).length === 0,
        timeoutMs,
      );
    }
  }

  /** The running containers of a service on a host, with their addresses on one network. */
  async members(host: string, service: string, network: string): Promise<Member[]> {
    const listed = await this.call<{ Id: string }[]>(host, 'GET', `/containers/json?filters=${serviceFilter(service)}`);
    return Promise.all(listed.map(({ Id }) => this.member(host, Id, network)));
  }

  /** A container as a place. */
  async member(host: string, id: string, network: string): Promise<Member> {
    const { State, NetworkSettings } = await this.call<Inspected>(host, 'GET', `/containers/${id}/json`);
    const address = NetworkSettings.Networks[network]?.IPAddress ?? '';
    const startedAt = Date.parse(State.StartedAt);
    return { host, pid: State.Pid, namespace: `/proc/${State.Pid}/ns/net`, address, startedAt };
  }

  /** Repeats a check until it returns true. @throws Error with `what` and the last failure. */
  async until(what: string, ask: () => Promise<boolean>, timeoutMs = readyTimeoutMs): Promise<void> {
    await eventually(`${this.engine}: ${what}`, ask, timeoutMs, pollMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
  }

  async #assemble(managers: number): Promise<void> {
    limitSegments(this.cluster, defaultSegment);
    await inBatches(this.hosts, (host) => this.engines.start(host));
    await checkVersions(this.engines, 'node1');
    await this.cluster.importUbuntu(this.hosts, (host) => this.engines.docker(host, []));
    const listen = { ListenAddr: '0.0.0.0:2377' };
    await this.call('node1', 'POST', '/swarm/init', { ...listen, AdvertiseAddr: managerAddress });
    const { JoinTokens } = await this.call<{ JoinTokens: { Manager: string; Worker: string } }>(
      'node1',
      'GET',
      '/swarm',
    );
    const join = { ...listen, RemoteAddrs: [`${managerAddress}:2377`] };
    for (const host of this.hosts.slice(1, managers))
      await this.call(host, 'POST', '/swarm/join', { ...join, JoinToken: JoinTokens.Manager });
    const worker = { ...join, JoinToken: JoinTokens.Worker };
    await inBatches(this.hosts.slice(managers), (host) => this.call(host, 'POST', '/swarm/join', worker));
    await this.until('all nodes are ready', async () => {
      const nodes = await this.call<{ Status: { State: string } }[]>('node1', 'GET', '/nodes');
      return nodes.length === this.hosts.length && nodes.every(({ Status }) => Status.State === 'ready');
    });
  }
}

/** Interval of repeated checks, and so the accuracy of measured times. */
export const pollMs = 20;

const serviceFilter = (service: string): string =>
  encodeURIComponent(JSON.stringify({ label: [`com.docker.swarm.service.name=${service}`] }));

/** Runs a few at a time. On one machine's CPUs, more would only wait for each other. */
export async function inBatches(hosts: readonly string[], action: (host: string) => Promise<unknown>): Promise<void> {
  for (let first = 0; first < hosts.length; first += batch) {
    await Promise.all(hosts.slice(first, first + batch).map(action));
  }
}
