/** Three real managers in a lab, and one process with simulated workers on the lab's host `outside`. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { callApi } from '../../e2e/support/api.ts';
import { Cluster, eventually } from '../../e2e/support/cluster.ts';
import { changeVersion } from '../../e2e/support/upgrade.ts';
import { labName } from './lab-name.ts';
import { cpuSeconds } from './processes.ts';
import type { AgentCounts } from './simulated-agents.ts';

export const managerHosts = ['node1', 'node2', 'node3'] as const;
/** Each node has an address on the ingress network, and the default one has room for 253. */
const ingressSubnet = '10.255.0.0/16';
const timeoutMs = 420_000;
const pollMs = 200;

export interface ListedNode {
  readonly ID: string;
  readonly Version: { readonly Index: number };
  readonly Spec: object;
  readonly Description: { readonly Hostname: string };
  readonly Status: { readonly State: string };
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability?: string };
}

export class LargeSwarm implements AsyncDisposable {
  readonly #cluster: Cluster;
  /** In memory, because the workers share one thread, which would wait for the disk in place of all of them. */
  readonly #directory = mkdtempSync('/dev/shm/skein-bench-');
  #agents: ChildProcess | undefined;

  private constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  static async start(): Promise<LargeSwarm> {
    const { length } = managerHosts;
    const cluster = await Cluster.start(labName('scale'), length, { managers: length, image: false });
    cluster.skipFinalChecks();
    return new LargeSwarm(cluster);
  }

  /** Drains the managers, which would start real containers, and makes room on the ingress network. */
  async prepare(): Promise<void> {
    for (const { ID } of await this.managers('node1')) {
      await this.until(`manager ${ID} is drained`, async () => {
        const { Version, Spec } = await this.call<ListedNode>('node1', 'GET', `/nodes/${ID}`);
        const drained = { ...Spec, Availability: 'drain' };
        await this.call('node1', 'POST', `/nodes/${ID}/update?version=${Version.Index}`, drained);
        return true;
      });
    }
    await this.call('node1', 'DELETE', '/networks/ingress');
    const ingress = {
      Name: 'ingress',
      Driver: 'overlay',
      Ingress: true,
      IPAM: { Config: [{ Subnet: ingressSubnet }] },
    };
    await this.call('node1', 'POST', '/networks/create', ingress);
  }

  /** Starts the workers, and waits until each has a session. */
  async join(count: number): Promise<void> {
    const script = join(import.meta.dirname, 'simulated-agents.ts');
    const { JoinTokens } = await this.call<{ JoinTokens: { Worker: string } }>('node1', 'GET', '/swarm');
    const { lab } = this.#cluster;
    const host = lab.host('outside');
    const program = [process.execPath, '--conditions=source', '--disable-warning=ExperimentalWarning'];
    const words = [this.#directory, String(count), `${lab.hosts()[0]?.address}:2377`, JoinTokens.Worker];
    const command = host.enter([...program, script, ...words]);
    this.#agents = spawn(command.file, command.arguments, {
      env: host.environment,
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    await this.until(`${count} workers have a session`, async () => (await this.agents()).connected === count);
  }

  /** @throws Error if the workers' process has ended. */
  async agents(): Promise<AgentCounts> {
    if (!this.#agents?.connected) throw new Error('the simulated workers do not run');
    this.#agents.send('count');
    const [counts] = await once(this.#agents, 'message', { signal: AbortSignal.timeout(timeoutMs) });
    return counts as AgentCounts;
  }

  /** @throws Error with the response unless the call succeeds. */
  async call<T>(host: string, method: string, path: string, body?: object): Promise<T> {
    const answer = await callApi(this.#cluster.lab.host(host).paths.socket, method, `/v1.41${path}`, body);
    if (answer.status >= 400)
      throw new Error(`${host}: ${method} ${path}: ${answer.status} ${JSON.stringify(answer.body)}`);
    return answer.body as T;
  }

  managers(host: string): Promise<ListedNode[]> {
    return this.call(host, 'GET', `/nodes?filters=${encodeURIComponent('{"role":["manager"]}')}`);
  }

  /** @returns the leader's host, as `host` knows it. */
  async leader(host: string): Promise<string> {
    const leader = (await this.managers(host)).find(({ ManagerStatus }) => ManagerStatus?.Leader);
    if (!leader) throw new Error(`${host} knows no leader`);
    return leader.Description.Hostname;
  }

  async until(what: string, ask: () => Promise<boolean>): Promise<void> {
    await eventually(what, ask, timeoutMs, pollMs);
  }

  kill(host: string): Promise<void> {
    return this.#cluster.lab.stopDaemon(host, 'SIGKILL');
  }

  /** Starts a manager again, and waits until all managers are reachable. */
  async restart(host: string): Promise<void> {
    await changeVersion(this.#cluster, host, 'current');
    await this.until(`${host} is reachable again`, async () => {
      const managers = await this.managers(host);
      return managers.every(({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable');
    });
  }

  /** CPU time of a manager's daemon and etcd, in seconds. */
  cpuSeconds(host: string): number {
    return this.#processes(host).reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  }

  /** Resident memory of a manager's daemon and etcd, in MB. */
  megabytes(host: string): number {
    const kilobytes = (pid: number) =>
      Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
    return this.#processes(host).reduce((sum, pid) => sum + kilobytes(pid), 0) / 1024;
  }

  /** @returns the nodes that any manager has ever marked as down. The API only shows those that still are. */
  markedDown(): Set<string> {
    const entries = managerHosts.flatMap((host) => this.#warningsOf(host));
    return new Set(entries.flatMap(({ msg, node = '' }) => (msg === 'node is down' ? node : [])));
  }

  /** @returns the first warning of each kind from each manager, and how often it came. */
  warnings(): string[] {
    return managerHosts.flatMap((host) =>
      [...Map.groupBy(this.#warningsOf(host), ({ msg }) => msg).values()].map(
        (same) => `${host} warned ${same.length}×: ${JSON.stringify(same[0])}`,
      ),
    );
  }

  #warningsOf(host: string): { msg: string; node?: string }[] {
    const log = readFileSync(this.#cluster.lab.host(host).paths.log, 'utf8');
    return (log.match(/^\{"level":[4-6]0,.*\}$/gm) ?? []).map((line) => JSON.parse(line));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#agents?.kill('SIGKILL');
    await this.#cluster[Symbol.asyncDispose]();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #processes(host: string): number[] {
    const pid = this.#cluster.lab.host(host).daemon;
    if (pid === undefined) throw new Error(`no daemon runs on ${host}`);
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean).map(Number);
    return [pid, ...children.filter((child) => readFileSync(`/proc/${child}/comm`, 'utf8').trim() === 'etcd')];
  }
}
