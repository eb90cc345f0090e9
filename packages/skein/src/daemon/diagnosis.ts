/** Connects the diagnosis with the daemon's components and with the host's membership in a swarm. */

import type { Diagnosis } from '../api/index.ts';
import { bpfRefusals, type Logger, systemClock, withTimeout } from '../base/index.ts';
import type { ClusterView, GossipAnnouncement, GossipReport } from '../net/cluster/index.ts';
import {
  Alarms,
  BackgroundDoctor,
  type ClusterFacts,
  type ConnectionSources,
  type CountedTraffic,
  clusterFacts,
  clusterNodes,
  collectFacts,
  connectionFacts,
  type DiskSurvey,
  Doctor,
  type Experimenter,
  type FactSources,
  type FailedConnections,
  type Finding,
  failedConnectionsOf,
  failingOf,
  type HostFacts,
  type HostUsage,
  type HostWatch,
  httpsFacts,
  membershipOf,
  type NetworkUsage,
  type NodeFacts,
  OutsideClients,
  type Proxies,
  pluginFaults,
  post,
  type ReadRecords,
  type RunningContainer,
  recordsOf,
  StrainMeter,
  settingsOf,
  stalledConnectionsOf,
} from '../observe/index.ts';
import type { ContainerRuntime } from '../runtime/container/index.ts';
import { hostAppArmor, missingProtections } from '../runtime/container/index.ts';
import type { NodeIdentity } from '../swarm/identity/index.ts';
import { currentRules, policyWarnings } from '../swarm/manager/index.ts';
import type { SwarmNode } from '../swarm/node/index.ts';
import { announcementOf, type Caller, Queries } from '../swarm/rpc/index.ts';
import type { Rescues } from '../tasks/volumes/index.ts';

/** For scrapes and the dashboard. */
const usageAgeMs = 15_000;
/** While a fault lasts, the doctor in the background probes its server only this often. */
const experimentAgeMs = 100_000;
const leaderMs = 4_000;

type Identity = Pick<NodeIdentity, 'nodeId' | 'credentials' | 'onChange'>;

export interface DiagnosisParts extends Omit<FactSources, 'running' | 'node' | 'nodes' | 'cluster' | 'clients'> {
  readonly runtime: ContainerRuntime;
  readonly hostname: string;
  readonly watch: Pick<HostWatch, 'usage' | 'condition' | 'unfit'>;
  /** For the webhook. */
  readonly proxies: () => Proxies;
  readonly survey: Pick<DiskSurvey, 'read'>;
  readonly rescues: Pick<Rescues, 'list'>;
  readonly logger: Logger;
}

interface Membership {
  readonly identity: Identity;
  readonly network: ClusterView;
}

export class DaemonDiagnosis implements Diagnosis, Disposable {
  readonly queries: Queries;
  readonly clients: OutsideClients;
  readonly #doctor: Doctor;
  readonly #background: BackgroundDoctor;
  readonly #alarms: Alarms;
  readonly #facts: (reached: readonly string[]) => Promise<HostFacts>;
  readonly #parts: DiagnosisParts;
  readonly #strain: StrainMeter;
  #membership: Membership | undefined;
  #traffic: (signal: AbortSignal) => Promise<CountedTraffic> = async () => ({ traffic: [], uncounted: [] });
  #connections: ConnectionSources | undefined;
  #experimenter: Experimenter | undefined;
  #policy: (() => NonNullable<HostFacts['policy']>) | undefined;
  /** Undefined until the daemon has opened it. */
  #swarm: SwarmNode | undefined;
  readonly #opened = Promise.withResolvers<SwarmNode>();

  constructor(parts: DiagnosisParts) {
    this.#parts = parts;
    this.queries = new Queries(parts.logger);
    this.#strain = new StrainMeter(parts.runtime, (err) => parts.logger.warn({ err }, 'could not read the cgroups'));
    this.clients = new OutsideClients(parts);
    const sources: FactSources = {
      ...parts,
      clients: this.clients,
      running: () => runningOf(parts.runtime),
      node: () => this.node(),
      nodes: () => this.queries.nodes(),
      cluster: () => this.#membership,
    };
    this.#facts = async (reached) => {
      const { facts, diskContents, plugins, swarm, etcd, connections, ...always } = await allKeyed({
        usage: parts.watch.usage(),
        diskContents: parts.watch.usage().then(({ disks }) => parts.survey.read(disks)),
        condition: parts.watch.condition(),
        confinement: confinementOf(parts),
        plugins: pluginFaults(parts.runtime),
        failing: failingOf(parts.runtime),
        strains: this.#strain.read(),
        rescues: parts.rescues.list(),
        swarm: this.#swarm && membershipOf(this.#swarm.status()),
        etcd: this.#swarm?.managerGroup()?.etcdCondition(),
        connections: this.#connections && connectionFacts(this.#connections, parts.runtime),
        facts: collectFacts(sources, reached),
      });
      const policy = swarm && this.#policy?.();
      return {
        ...facts,
        ...always,
        ...(diskContents && { diskContents }),
        bpfRefusals: bpfRefusals(),
        ...(plugins.length > 0 && { plugins }),
        settings: await settingsOf(parts.runtime),
        ...(swarm && { swarm }),
        ...(etcd && { etcd }),
        ...(connections && { connections }),
        ...(policy && { policy }),
        time: Date.now(),
      };
    };
    this.#doctor = new Doctor({
      queries: this.queries,
      node: () => this.node(),
      facts: this.#facts,
      condition: () => parts.watch.condition(),
      records: (networkId) => (this.#membership ? recordsOf(this.#membership.network, networkId) : []),
      cluster: () => {
        const facts = this.cluster();
        return facts && this.#swarm && { ...facts, policy: wantedPolicy(this.#swarm) };
      },
      traffic: (signal) => this.#traffic(signal),
      experiments: async (request) => (await this.#experimenter?.run(request)) ?? [],
      https: async (signal) =>
        this.#swarm?.status().controlAvailable ? httpsFacts(this.#swarm.control(), this.queries, signal) : undefined,
      current: async (signal) => this.#swarm?.managerGroup()?.current(signal),
    });
    this.#background = new BackgroundDoctor({
      doctor: { examine: (checks, signal) => this.#doctor.examine(checks, signal, experimentAgeMs) },
      isManager: () => this.node().manager,
      logger: parts.logger,
    });
    this.#alarms = new Alarms({
      clock: systemClock,
      logger: parts.logger,
      queries: this.queries,
      node: () => this.node(),
      manager: () => (this.#swarm?.status().controlAvailable ? this.#swarm.control() : undefined),
      hasLeader: async (signal) => {
        const current = this.#swarm?.managerGroup()?.current(withTimeout(signal, leaderMs));
        return (await Promise.allSettled([current]))[0].status === 'fulfilled';
      },
      look: (ageMs) => this.#background.look(ageMs),
      isUnfit: () => parts.watch.unfit !== undefined,
      post: (address, message, signal) => post(address, message, parts.proxies(), signal),
    });
  }

  /** @returns what this host offers to other nodes on the gossip port. */
  announcement({ nodeId }: Identity): GossipAnnouncement {
    return {
      meta: announcementOf(nodeId, this.#parts.hostname),
      acceptTls: (socket) => this.queries.accept(socket),
    };
  }

  /** Called when the host becomes a member of a swarm, and at each start of the daemon. */
  join(membership: Membership): void {
    this.#membership = membership;
    const { identity, network } = membership;
    this.queries.join({
      identity,
      peers: () => network.report()?.peers ?? [],
      members: () => (this.#swarm?.status().controlAvailable ? clusterNodes(this.#swarm.control()) : undefined),
      isManager: (nodeId) => {
        const managers = this.#swarm?.status().remoteManagers ?? [];
        // Before its first session, this host knows at most their addresses.
        return managers.length === 0 || managers.some((each) => each.nodeId === '' || each.nodeId === nodeId);
      },
      dial: (address) => network.dial(address),
    });
  }

  /** Called when the host leaves the swarm. */
  leave(): void {
    this.#membership = undefined;
    this.queries.join(undefined);
  }

  /** Lets the diagnosis ask this host's manager, if it is one. */
  follow(swarm: SwarmNode): void {
    this.#swarm = swarm;
    this.#opened.resolve(swarm);
  }

  /** @returns the node IDs of the managers that this host knows, without its own. Waits until the swarm node is open. */
  async otherManagers(): Promise<string[]> {
    const { nodeId: own, remoteManagers } = (await this.#opened.promise).status();
    return remoteManagers.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== '' && nodeId !== own);
  }

  /** @returns whether the caller is this host itself, or a node that the swarm lists as a manager now. */
  mayOrder({ nodeId, manager }: Caller): boolean {
    const isListed = this.#swarm?.status().remoteManagers.some((each) => each.nodeId === nodeId) ?? false;
    return manager && (isListed || nodeId === this.node().id);
  }

  /** Lets the doctor ask for traffic that is not healthy. */
  followTraffic(unhealthy: (signal: AbortSignal) => Promise<CountedTraffic>): void {
    this.#traffic = unhealthy;
  }

  /** Lets the doctor and traces see the connections that fail on this host. */
  followConnections(sources: ConnectionSources): void {
    this.#connections = sources;
  }

  failedConnections(containerId: string): readonly FailedConnections[] {
    return this.#connections ? failedConnectionsOf(this.#connections, containerId) : [];
  }

  stalledConnections(containerId: string): ReturnType<typeof stalledConnectionsOf> {
    return this.#connections ? stalledConnectionsOf(this.#connections, containerId) : [];
  }

  /** Lets the doctor experiment with the connections that fail on this host. */
  followExperiments(experimenter: Experimenter): void {
    this.#experimenter = experimenter;
  }

  /** Lets the doctor see the state of this host's policy rules. */
  followPolicy(facts: () => NonNullable<HostFacts['policy']>): void {
    this.#policy = facts;
  }

  facts(): Promise<HostFacts> {
    return this.#facts([]);
  }

  usage(): Promise<HostUsage> {
    return this.#parts.watch.usage(usageAgeMs);
  }

  examine(...request: Parameters<Doctor['examine']>): ReturnType<Doctor['examine']> {
    return this.#doctor.examine(...request);
  }

  warnings(): readonly string[] {
    return this.#background.warnings();
  }

  findings(): readonly Finding[] {
    return this.#background.findings();
  }

  checkedAt(): string {
    return this.#background.checkedAt();
  }

  testWebhook(...request: Parameters<Alarms['test']>): Promise<void> {
    return this.#alarms.test(...request);
  }

  networks(): readonly NetworkUsage[] {
    return this.cluster()?.networks ?? [];
  }

  /** Undefined outside of a swarm. */
  get network(): ClusterView | undefined {
    return this.#membership?.network;
  }

  /** The cluster's records in gossip; none outside of a swarm. */
  readonly records: ReadRecords = (table, networkId) => this.#membership?.network.records(table, networkId) ?? [];

  gossip(): GossipReport | undefined {
    return this.#membership?.network.report();
  }

  [Symbol.dispose](): void {
    this.#alarms[Symbol.dispose]();
    this.#background[Symbol.dispose]();
    this.#strain[Symbol.dispose]();
    this.queries[Symbol.dispose]();
  }

  /** The cluster's state from the manager's store. Undefined on a worker. */
  cluster(): ClusterFacts | undefined {
    return this.#swarm?.status().controlAvailable ? clusterFacts(this.#swarm.control()) : undefined;
  }

  /** This host. */
  node(): NodeFacts {
    const { identity, network } = this.#membership ?? {};
    return {
      id: identity?.nodeId ?? '',
      hostname: this.#parts.hostname,
      address: network?.addresses.advertise ?? '',
      dataPath: network?.addresses.dataPath ?? '',
      ...(network && { dataPathPort: network.dataPathPort }),
      manager: this.#swarm?.status().controlAvailable ?? false,
    };
  }
}

function wantedPolicy(swarm: SwarmNode): NonNullable<ClusterFacts['policy']> {
  const { store } = swarm.control();
  return { version: currentRules(store).version, warnings: store.view(policyWarnings) };
}

async function confinementOf({ runtime }: DiagnosisParts): Promise<NonNullable<HostFacts['confinement']>> {
  const exposed = [];
  for (const { Name, State, Config, given } of await runtime.list()) {
    const lacks = State.Running ? await missingProtections(given.hostConfig, State.Pid) : [];
    const service = Config.Labels['com.docker.swarm.service.name'] ?? '';
    if (lacks.length > 0) exposed.push({ name: Name.slice(1), service, lacks });
  }
  return { exposed, lacksAppArmorParser: (await hostAppArmor.support()) === 'no parser' };
}

async function runningOf(runtime: ContainerRuntime): Promise<ReadonlyMap<string, RunningContainer>> {
  const running = (await runtime.list()).filter(({ State }) => State.Running);
  return new Map(
    running.map(({ Id, State }) => [
      Id,
      { started: Date.parse(State.StartedAt), pid: State.Pid, isPaused: State.Paused },
    ]),
  );
}

/** Like `Promise.all`, with names instead of positions. */
async function allKeyed<Work extends object>(work: Work): Promise<{ [Key in keyof Work]: Awaited<Work[Key]> }> {
  const results = await Promise.all(Object.entries(work).map(async ([key, value]) => [key, await value]));
  return Object.fromEntries(results);
}
