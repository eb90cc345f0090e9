/**
 * The load balancer of this host. It connects its parts: what is known of the cluster's services, the containers whose
 * connections are balanced, the routing mesh's entrance, and the published ports.
 */

import type { NetworkDB } from '@skein/gossip';
import { NetworkNamespace } from '@skein/netlink';
import { everyTick, type Logger } from '../../base/index.ts';
import { recordGraceMs } from '../discovery/records.ts';
import { FlowCache } from '../flow-cache/index.ts';
import { TableWatch } from '../nftables/index.ts';
import { UserRules } from '../user-rules/index.ts';
import { Clients, isSctpLoaded } from './clients/clients.ts';
import { type ConnectTime, type ConnectTimeOptions, openConnectTime } from './connect-time/index.ts';
import { AddressWatch } from './mesh/address-watch.ts';
import { MeshEntrance } from './mesh/mesh-entrance.ts';
import { MeshPorts } from './mesh/mesh-ports.ts';
import { PortScopes } from './mesh/port-scopes.ts';
import { Passes } from './passes.ts';
import { Reservations } from './ports/reservations.ts';
import { createReport, type Report } from './problems.ts';
import type { ProgramOptions } from './programs/loaded-programs.ts';
import { TaskPrograms } from './programs/task-programs.ts';
import { ClusterServices } from './services/cluster-services.ts';
import type {
  BalancedClient,
  BalancerReport,
  EndedTask,
  IngressEntrance,
  Listening,
  LoadBalancer,
  NewTask,
  ServiceList,
  ThisNode,
  WaitReport,
} from './types.ts';

export interface LoadBalancerOptions {
  readonly logger: Logger;
  /** Where ports are published; by default the namespace of this process. */
  readonly hostNamespace?: NetworkNamespace;
  /** Balances connections of some processes at connect(); by default nftables balances all. */
  readonly connectTime?: ConnectTimeOptions;
  /** Whether BPF programs take TCP through the routing mesh, and how they are attached; by default `off`. */
  readonly fastPath?: ProgramOptions['mode'];
  /** Whether busy connections of published ports bypass the host's firewall. It needs `fastPath`. */
  readonly cachesFlows?: boolean;
  /** Makes the tasks that have a peer record reachable. Otherwise their first connections could be lost. */
  readonly beforePass?: () => void;
  /** How often records are checked, and tables instead of waiting for the kernel's notifications; milliseconds. */
  readonly auditIntervalMs?: number;
  /** How often tasks are checked for servers that listen on IPv6; milliseconds. */
  readonly listenersIntervalMs?: number;
  /** How long rules of an earlier daemon, and records of lost nodes, stay valid; milliseconds. */
  readonly lostGraceMs?: number;
}

/** Records expire after ten seconds or more. */
const defaultAuditIntervalMs = 1_000;
/** Until a server is found to listen on IPv6, a relay serves its IPv6 clients. */
const defaultListenersIntervalMs = 1_000;

/** @returns the load balancer of this host; it does nothing before its methods are called. */
export function createLoadBalancer(options: LoadBalancerOptions): LoadBalancer {
  return new Balancer(options);
}

class Balancer implements LoadBalancer {
  readonly reservations: Reservations;
  readonly scopes: PortScopes;
  readonly flowCache: FlowCache;
  readonly userRules: UserRules;
  readonly #host: NetworkNamespace;
  readonly #ownsHost: boolean;
  readonly #report: Report;
  readonly #tables: TableWatch;
  readonly #connectTime: ConnectTime;
  readonly #taskPrograms: TaskPrograms;
  readonly #services: ClusterServices;
  readonly #meshPorts: MeshPorts;
  readonly #clients: Clients;
  readonly #entrance: MeshEntrance;
  readonly #passes: Passes;
  readonly #addresses: AddressWatch;
  readonly #audit: Disposable;
  readonly #listeners: Disposable;

  constructor({ logger, hostNamespace, auditIntervalMs, ...options }: LoadBalancerOptions) {
    this.#ownsHost = hostNamespace === undefined;
    this.#host = hostNamespace ?? NetworkNamespace.current();
    this.#report = createReport(logger);
    this.#tables = new TableWatch(logger, auditIntervalMs);
    this.#connectTime = openConnectTime(options.connectTime ?? { mode: 'off', cgroup: undefined }, logger);
    this.#passes = new Passes((networks) => {
      options.beforePass?.();
      return this.#program(networks);
    });
    const graceMs = options.lostGraceMs ?? recordGraceMs;
    this.#services = new ClusterServices(graceMs, (networkId) => this.#passes.schedule(networkId));
    this.reservations = new Reservations(this.#host, { logger });
    this.scopes = new PortScopes(this.#host);
    this.userRules = new UserRules(this.#host, logger);
    const ofHost = { host: this.#host, userRules: this.userRules, logger };
    this.#meshPorts = new MeshPorts({ ...ofHost, reservations: this.reservations }, this.scopes);
    this.#tables.keep(this.#meshPorts, 'of published ports');
    const mode = options.fastPath ?? 'off';
    this.#taskPrograms = new TaskPrograms({ mode, logger });
    this.flowCache = new FlowCache({ ...ofHost, fastPath: mode, isOn: options.cachesFlows ?? false });
    const shared = { tables: this.#tables, scopes: this.scopes, logger, report: this.#report };
    const context = {
      ...shared,
      services: this.#services,
      connectTime: this.#connectTime,
      taskPrograms: this.#taskPrograms,
      canLeaveUntracked: true,
      hasSctp: isSctpLoaded(),
    };
    const schedule = (networkId: string): void => this.#passes.schedule(networkId);
    this.#clients = new Clients({ services: this.#services, context, schedule });
    this.#entrance = new MeshEntrance({
      services: this.#services,
      meshPorts: this.#meshPorts,
      flowCache: this.flowCache,
      host: this.#host,
      mode,
      schedule,
      ...shared,
    });
    this.#addresses = new AddressWatch(
      this.#host,
      () => this.#checkAddresses(),
      (error) => this.#report("cannot follow the host's addresses, so they are polled", error),
    );
    this.#audit = everyTick(auditIntervalMs ?? defaultAuditIntervalMs, () => this.#forgetOld());
    this.#listeners = everyTick(options.listenersIntervalMs ?? defaultListenersIntervalMs, () => {
      this.#clients.findListeners();
      this.#clients.noticeSctp();
    });
  }

  setNode(node: ThisNode): void {
    this.scopes.setNode(node);
    for (const networkId of this.#services.table.steeredNetworks()) this.#passes.schedule(networkId);
  }

  joinCluster(gossip: NetworkDB, isResumed?: boolean): void {
    this.#services.joinCluster(gossip, isResumed);
  }

  leaveCluster(): void {
    this.#services.leaveCluster();
    void this.#meshPorts.forgetAdopted().catch((error) => this.#report('cannot close ports', error));
  }

  retainMeshPorts(entrance: string | undefined): Promise<void> {
    return this.#meshPorts
      .forgetAdopted(entrance)
      .catch((error) => this.#report('cannot close ports of an earlier daemon', error));
  }

  setServices(list: ServiceList): void {
    this.#services.setServices(list);
  }

  warmUp(containerId: string, task: NewTask): void {
    this.#clients.warmUp(containerId, task);
  }

  listening(containerId: string): Listening {
    return this.#clients.listening(containerId);
  }

  attach(spec: BalancedClient): void {
    this.#clients.attach(spec);
  }

  detach(containerId: string): void {
    this.#clients.detach(containerId);
  }

  forgetTask(task: EndedTask): void {
    if (!this.#services.isAdopting) return;
    this.#services.forgetTask(task);
    this.#passes.schedule(task.networkId);
  }

  returnsToEntrance(containerId: string): boolean {
    return this.#clients.returnsToEntrance(containerId);
  }

  takesIpv6(containerId: string): boolean {
    return this.#clients.takesIpv6(containerId);
  }

  setEntrance(spec: IngressEntrance | undefined): void {
    this.#entrance.set(spec);
  }

  blockedPorts(): BalancerReport['blocked'] {
    return this.#meshPorts.inspect().blocked;
  }

  inspect(): BalancerReport {
    const withoutReturnPath = this.#clients.withoutReturnPath();
    const repairs = this.#tables.repairs();
    return { wrong: this.#clients.wrong(), withoutReturnPath, ...this.#meshPorts.inspect(), repairs };
  }

  inspectWaits(): WaitReport {
    const rooms = [...this.#clients.rooms, ...this.#entrance.rooms];
    const vacancies = rooms.flatMap(([networkId, room]) => this.#services.vacancies(networkId, room));
    return { vacancies, newTasks: this.#clients.newTasks(), waitMs: this.#services.waitMs };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#addresses[Symbol.dispose]();
    this.#audit[Symbol.dispose]();
    this.#listeners[Symbol.dispose]();
    this.#tables[Symbol.dispose]();
    this.#services[Symbol.dispose]();
    await this.#passes[Symbol.asyncDispose]();
    await this.#meshPorts.settled();
    this.#clients[Symbol.dispose]();
    this.#connectTime[Symbol.dispose]();
    this.#taskPrograms[Symbol.dispose]();
    this.#entrance[Symbol.dispose]();
    this.#meshPorts[Symbol.dispose]();
    this.flowCache[Symbol.dispose]();
    this.userRules[Symbol.dispose]();
    this.reservations[Symbol.dispose]();
    if (this.#ownsHost) this.#host[Symbol.dispose]();
  }

  async #program(networks: ReadonlySet<string>): Promise<number> {
    const gone = new Map([...networks].map((networkId) => [networkId, this.#services.takeGone(networkId)]));
    const dead = new Map([...networks].map((networkId) => [networkId, this.#services.takeDead(networkId)]));
    const busyMs = await this.#clients.program(gone, dead, () => this.#passes.isClosed);
    if (!this.#passes.isClosed) this.#entrance.program(gone, dead);
    return busyMs;
  }

  #checkAddresses(): void {
    this.userRules.announce();
    try {
      this.scopes.checkAddresses();
    } catch (error) {
      this.#report("cannot list the host's addresses for published ports", error);
    }
  }

  #forgetOld(): void {
    for (const networkId of this.#services.table.expire(performance.now())) this.#passes.schedule(networkId);
    if (this.#services.isAdopting) return;
    this.#services.ended.clear();
    this.#connectTime.forgetInherited();
    this.#meshPorts.forgetAdopted().catch((error) => this.#report('cannot close ports of an earlier daemon', error));
  }
}
