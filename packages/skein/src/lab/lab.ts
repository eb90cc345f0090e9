import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { SkeinError } from '../base/errors.ts';
import { hasEnded } from '../base/host/processes.ts';
import { ignoring, invalid, waitUntil } from '../base/index.ts';
import { plainAddress } from '../net/links/index.ts';
import { Host } from './host.ts';
import { type LabPaths, labPaths } from './paths.ts';
import { endProcesses, isRunning, removeCgroups, removeEmptyCgroup } from './processes.ts';
import { type HostPlan, type Profile, type ProfileName, profileNames, profileOf } from './profiles.ts';
import { outsideAddresses, type UnderlayKind, underlayKinds } from './underlay.ts';
import { tunnelLink } from './vpn.ts';
import { connectHost, createBridge, hasLink, openGateway } from './wiring.ts';

/** How long a daemon, including its containerd, may take to open its socket. */
/** Enough for an emulated machine. A daemon that ends is noticed at once. */
const daemonTimeoutMs = 300_000;
const daemonStopTimeoutMs = 60_000;
const pingTimeoutMs = 2_000;
const pollMs = 50;
/** Nodes have the addresses .5 to .254. */
const maximumNodes = 250;

/** Parses the number of nodes. @throws SkeinError InvalidArgument if it is not a number or out of range. */
export function numberOfNodes(given: string | number): number {
  const nodes = Number(given);
  if (Number.isInteger(nodes) && nodes >= 1 && nodes <= maximumNodes) return nodes;
  throw invalid(`invalid number of nodes "${given}": use 1 to ${maximumNodes}`);
}

export interface LabOptions {
  readonly name: string;
  /** The command to start daemons with. */
  readonly skein: readonly string[];
  /** Directory of the `skein` command, added to the hosts' PATH. */
  readonly binDirectory?: string;
  /** Log level of the daemons. */
  readonly logLevel?: string;
  /** Further flags of the daemons, by host. */
  readonly daemonFlags?: Readonly<Record<string, readonly string[]>>;
}

export interface LabHost {
  readonly name: string;
  /** The address at which other hosts reach it; the IPv4 address if there are two. */
  readonly address: string;
  /** Process ID of its skeind, or undefined if it is not running. */
  readonly daemon: number | undefined;
  readonly dockerHost: string;
}

/** A lab: the hosts `node1`, `node2`, …, the underlay between them, and `outside`, an external client. */
export class Lab {
  readonly paths: LabPaths;
  readonly #options: LabOptions;

  constructor(options: LabOptions) {
    if (!/^[a-z0-9][a-z0-9-]{0,30}$/.test(options.name)) {
      throw invalid(`invalid lab name "${options.name}": use lower-case letters, digits and hyphens`);
    }
    this.#options = options;
    this.paths = labPaths(options.name);
  }

  /**
   * Creates the hosts and starts a skeind on each. With `daemons: false` no skeind is started.
   * @param options.underlay IP versions of the hosts' addresses; IPv4 by default.
   * @param options.profile the kind of network that the hosts are in; by default one flat subnet.
   * @param options.managers creates a swarm: the first hosts are its managers, the others its workers.
   * @throws Error if the lab is already running, or if something does not start. Everything created so far is then
   * removed.
   */
  async up(options: {
    nodes: number;
    daemons?: boolean;
    underlay?: UnderlayKind;
    profile?: ProfileName;
    managers?: number;
  }): Promise<LabHost[]> {
    const nodes = numberOfNodes(options.nodes);
    const { underlay = 'ipv4', profile = 'flat', managers = 0 } = options;
    if (!Number.isInteger(managers) || managers < 0 || managers > nodes)
      throw invalid(`invalid number of managers "${managers}": use 1 to ${nodes}`);
    if (!underlayKinds.includes(underlay))
      throw invalid(`invalid underlay "${underlay}": use ${underlayKinds.join(', ')}`);
    if (!profileNames.includes(profile)) throw invalid(`invalid profile "${profile}": use ${profileNames.join(', ')}`);
    if (profile !== 'flat' && underlay !== 'ipv4')
      throw invalid(`the profile "${profile}" has IPv4 only: leave out --underlay ${underlay}`);
    if (process.getuid?.() !== 0)
      throw new SkeinError('PermissionDenied', 'a lab creates namespaces and mounts: run it as root');
    if (this.exists())
      throw new SkeinError(
        'AlreadyExists',
        `lab "${this.#options.name}" is already running: list its hosts with "skein lab ls" or stop it with "skein lab down"`,
      );
    try {
      await this.#createHosts(nodes, underlay, profile);
      if (options.daemons !== false) await Promise.all(this.hosts().map((host) => this.startDaemon(host.name)));
      if (managers > 0) this.#createSwarm(managers);
    } catch (error) {
      await this.down();
      throw error;
    }
    return this.hosts();
  }

  /** Ends all processes of the lab and removes its files. Works in any state, also if there is no lab. */
  async down(): Promise<void> {
    await endProcesses(this.#options.name, this.paths.cgroup);
    await removeCgroups(this.paths.cgroup);
    rmSync(this.paths.run, { recursive: true, force: true });
    rmSync(this.paths.data, { recursive: true, force: true });
    for (const parent of [join(this.paths.run, '..'), join(this.paths.data, '..')]) {
      if (existsSync(parent) && readdirSync(parent).length === 0) rmSync(parent, { recursive: true });
    }
    this.#removeEmptyCgroupRoot();
  }

  /** @returns whether the lab exists. */
  exists(): boolean {
    return existsSync(this.paths.run);
  }

  get profileName(): ProfileName {
    return profileNames.find((name) => name === stored(this.#profileFile())) ?? 'flat';
  }

  /** @returns the nodes, without the hosts `outside` and `underlay`. */
  hosts(): LabHost[] {
    const profile = this.#profile();
    return this.#nodeNames().map((name, index) => {
      const host = this.host(name);
      const [address = ''] = profile.node(index).reachedAt;
      return { name, address, daemon: host.daemon, dockerHost: `unix://${host.paths.socket}` };
    });
  }

  /** @returns a host by name, including `outside` and `underlay`. @throws Error if there is no such host. */
  host(name: string): Host {
    const nodes = this.#nodeNames();
    const known = nodes.length > 0 ? [...nodes, 'outside', 'underlay'] : [];
    if (!known.includes(name)) {
      throw new SkeinError(
        'NotFound',
        known.length === 0
          ? `lab "${this.#options.name}" is not running: start it with "skein lab up"`
          : `no such lab host: ${name} (known hosts: ${known.join(', ')})`,
      );
    }
    return new Host(this.#options, this.paths, name);
  }

  /** Starts the host's skeind and waits until it responds. @param flags more flags of `skein daemon`. */
  async startDaemon(name: string, flags: readonly string[] = []): Promise<void> {
    const host = this.host(name);
    if (host.daemon !== undefined)
      throw new SkeinError('AlreadyExists', `skeind on ${name} is already running (pid ${host.daemon})`);
    const pid = await host.start([...this.#daemonCommand(host), ...flags], host.paths.log);
    writeFileSync(host.paths.daemonPid, String(pid));
    const isOver = async (): Promise<boolean> => !isRunning(pid) || (await answers(host.paths.socket));
    if ((await waitUntil(isOver, daemonTimeoutMs, pollMs)) && isRunning(pid)) return;
    const log = `End of its log ${host.paths.log}:\n${tail(host.paths.log)}`;
    throw new SkeinError('Unavailable', `skeind on ${name} did not start. ${log}`);
  }

  /** Stops the host's skeind; its containers keep running. */
  async stopDaemon(name: string, signal: 'SIGTERM' | 'SIGINT' | 'SIGKILL'): Promise<void> {
    const { daemon: pid } = this.host(name);
    if (pid === undefined) return;
    process.kill(pid, signal);
    if (!(await waitUntil(() => hasEnded(pid), daemonStopTimeoutMs, pollMs)))
      throw new Error(`skeind on ${name} (pid ${pid}) did not exit after ${signal}`);
  }

  /** Makes the first hosts managers of a new swarm, and the others its workers. */
  #createSwarm(managers: number): void {
    const [first, ...others] = this.hosts();
    if (first === undefined) return;
    const run = (host: string, ...words: string[]) =>
      this.host(host)
        .output([...this.#options.skein, ...words])
        .trim();
    run(first.name, 'swarm', 'init', '--advertise-addr', first.address);
    const token = (role: string) => run(first.name, 'swarm', 'join-token', '--quiet', role);
    const tokens = { manager: token('manager'), worker: token('worker') };
    for (const [index, { name, address }] of others.entries()) {
      const role = index + 1 < managers ? 'manager' : 'worker';
      run(name, 'swarm', 'join', '--advertise-addr', address, '--token', tokens[role], first.address);
    }
  }

  /** Starts a command of `skein lab` on a host in the background. @returns its process ID. */
  startHelper(name: string, words: readonly string[]): Promise<number> {
    const host = this.host(name);
    return host.start([...this.#options.skein, 'lab', ...words], host.paths.helperLog);
  }

  #daemonCommand(host: Host): string[] {
    const options = ['--data-root', host.paths.data, '--exec-root', '/run/skein', '--host', 'unix:///run/skein.sock'];
    // Not the configuration of this machine's own daemon.
    const configFile = ['--config-file', '/run/daemon.json'];
    const level = this.#options.logLevel ? ['--log-level', this.#options.logLevel] : [];
    return [
      ...this.#options.skein,
      'daemon',
      ...configFile,
      ...options,
      '--cgroup-parent',
      host.cgroup,
      '--host-cgroup',
      host.cgroup,
      ...level,
      ...(this.#options.daemonFlags?.[host.name] ?? []),
    ];
  }

  async #createHosts(nodes: number, underlay: UnderlayKind, profileName: ProfileName): Promise<void> {
    const names = Array.from({ length: nodes }, (_, index) => `node${index + 1}`);
    mkdirSync(this.paths.run, { recursive: true });
    writeFileSync(this.#underlayFile(), underlay);
    writeFileSync(this.#profileFile(), profileName);
    writeFileSync(this.#nodesFile(), `${names.join('\n')}\n`);
    const profile = this.#profile();
    const plans = names.map((name, index) => ({ host: this.host(name), plan: profile.node(index) }));
    const entries = [
      ...plans.flatMap(({ host, plan }) => plan.reachedAt.map((address) => `${address} ${host.name}\n`)),
      ...outsideAddresses(underlay).outside.map((address) => `${address} outside\n`),
    ];
    const hosts = `127.0.0.1 localhost\n${entries.join('')}`;
    // There is no server at these addresses, as a lab has no internet access; lookups fail immediately.
    const servers = profile.outside.reachedAt.map((address) => `nameserver ${address}\n`).join('');
    const etc = { hosts, resolvConf: `${servers}options timeout:1 attempts:1\n` };
    const [bridge, outside] = [this.host('underlay'), this.host('outside')];
    const connected = [{ host: outside, plan: profile.outside }, ...plans];
    await bridge.create(etc);
    createBridge(bridge);
    for (const { host } of connected) await host.create(etc);
    if (profile.tunnelMtu !== undefined) await this.#startVpn(connected);
    for (const { host, plan } of connected) connectHost(bridge, host, profile, plan);
    for (const { host } of plans) mkdirSync(host.paths.data, { recursive: true });
    openGateway(
      outside,
      profile,
      plans.map(({ plan }) => plan),
    );
  }

  /** Waits until every member has its TUN device. */
  async #startVpn(members: readonly { host: Host; plan: HostPlan }[]): Promise<void> {
    const words = members.map(({ host, plan }) => {
      const { address = '' } = plan.addresses.find(({ link }) => link === tunnelLink) ?? {};
      return `${plainAddress(address)}=${host.networkNamespace}`;
    });
    const underlay = this.host('underlay');
    const threads = `UV_THREADPOOL_SIZE=${members.length + 1}`;
    const pid = await underlay.start(
      ['env', threads, ...this.#options.skein, 'lab', 'vpn', ...words],
      underlay.paths.log,
    );
    const isUp = (): boolean => members.every(({ host }) => hasLink(host, tunnelLink));
    await waitUntil(() => isUp() || !isRunning(pid), daemonTimeoutMs, pollMs);
    if (!isUp()) throw new SkeinError('Unavailable', `the lab's VPN did not start:\n${tail(underlay.paths.log)}`);
  }

  /** The file with the list is missing if `up` was killed early. */
  #nodeNames(): string[] {
    const file = this.#nodesFile();
    return existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean) : [];
  }

  #nodesFile(): string {
    return join(this.paths.run, 'nodes');
  }

  #profile(): Profile {
    return profileOf(this.profileName, underlayKinds.find((kind) => kind === stored(this.#underlayFile())) ?? 'ipv4');
  }

  #profileFile(): string {
    return join(this.paths.run, 'profile');
  }

  #underlayFile(): string {
    return join(this.paths.run, 'underlay-family');
  }

  #removeEmptyCgroupRoot(): void {
    // Another lab may still use it.
    ignoring(['EBUSY', 'ENOTEMPTY'], () => removeEmptyCgroup(join(this.paths.cgroup, '..')));
  }
}

/** A connection says nothing, because the socket stays open between two daemons. */
function answers(socketPath: string): Promise<boolean> {
  return new Promise((resolve) => {
    get({ socketPath, path: '/_ping', agent: false, signal: AbortSignal.timeout(pingTimeoutMs) }, (response) => {
      resolve(response.resume().statusCode === 200);
    }).on('error', () => resolve(false));
  });
}

/** Labs created by earlier versions lack some files. */
const stored = (file: string): string => (existsSync(file) ? readFileSync(file, 'utf8').trim() : '');

function tail(file: string): string {
  return existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(-20).join('\n') : '';
}
