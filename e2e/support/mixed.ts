/** A swarm of skeind and dockerd hosts. */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fromBinary } from '@bufbuild/protobuf';
import { SessionMessageSchema } from '../../packages/skein/src/base/swarmkit/gen/dispatcher_pb.js';
import { Cluster, eventually } from './cluster.ts';
import { type DockerdVersion, dockerdLog } from './dockerd.ts';
import { type Engine, Engines } from './engines.ts';

const managerAddress = '172.31.1.5';
/** For probes that run several commands on each host. */
const pollMs = 1_000;

/** A running container on a network, with what others need to reach it. */
export interface Member {
  readonly host: string;
  readonly container: string;
  readonly name: string;
  readonly address: string;
}

/** A message from the manager to a worker. */
export interface Recorded {
  readonly method: string;
  readonly bytes: Uint8Array;
}

/** An endpoint of a host on a network: a container's or the load balancer's. */
export interface Endpoint {
  readonly host: string;
  readonly address: string;
  readonly mac: string;
}

/** A lab whose hosts run different engines, all driven by the docker command. node1 is the manager. */
export class MixedSwarm implements AsyncDisposable {
  readonly cluster: Cluster;
  readonly engines: Engines;
  /** The workers' join token. */
  token = '';

  private constructor(cluster: Cluster, engines: readonly Engine[], dockerd: DockerdVersion | undefined) {
    this.cluster = cluster;
    this.engines = new Engines(cluster, engines, dockerd);
  }

  /**
   * Starts an engine on each host, loads the image `ubuntu`, and joins the first `members` hosts (by default all) to
   * node1's swarm.
   */
  static async start(
    name: string,
    engines: readonly Engine[],
    { members = engines.length, dockerd }: { members?: number; dockerd?: DockerdVersion } = {},
  ): Promise<MixedSwarm> {
    const cluster = await Cluster.start(name, engines.length, { daemons: false });
    const swarm = new MixedSwarm(cluster, engines, dockerd);
    try {
      await Promise.all(swarm.hosts.map((host) => swarm.engines.start(host)));
      await cluster.importUbuntu(swarm.hosts, (host) => swarm.engines.docker(host, []));
      const init = swarm.must('node1', `swarm init --advertise-addr ${managerAddress}`);
      swarm.token = /SWMTKN\S+/.exec(init)?.[0] ?? '';
      for (const host of swarm.hosts.slice(1, members)) swarm.join(host);
      await swarm.allReady(members);
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
    return swarm;
  }

  /** Joins a host as a worker, and checks Docker's message. */
  join(host: string): void {
    assert.equal(
      this.must(host, `swarm join --token ${this.token} ${managerAddress}:2377`),
      'This node joined a swarm as a worker.\n',
    );
  }

  /** Waits until `node ls` shows this number of nodes, all of them ready. */
  async allReady(nodes: number): Promise<void> {
    await eventually(`${nodes} nodes are ready`, () => {
      const shown = this.must('node1', ['node', 'ls', '--format', '{{.Hostname}} {{.Status}}']).trim().split('\n');
      assert.ok(shown.length === nodes && shown.every((line) => line.endsWith(' Ready')), shown.join(', '));
      return true;
    });
  }

  /** Waits until the hosts know each other by the same names in the gossip of a network. */
  async knowEachOther(network: string, hosts: readonly string[]): Promise<void> {
    const format = '{{range .Peers}}{{.Name}} {{println .IP}}{{end}}';
    const peersOf = (viewer: string): string[] =>
      this.must(viewer, ['network', 'inspect', '--format', format, network])
        .split('\n')
        .filter((line) => hosts.some((host) => line.endsWith(` ${this.address(host)}`)))
        .sort();
    await eventually(`${hosts.join(', ')} know each other`, () => {
      const [first = [], ...others] = hosts.map(peersOf);
      for (const other of others) assert.deepEqual(other, first);
      return first.length === hosts.length;
    });
  }

  get hosts(): string[] {
    return this.engines.hosts;
  }

  /** The host's address on the underlay. */
  address(host: string): string {
    return this.cluster.lab.hosts().find(({ name }) => name === host)?.address ?? '';
  }

  must(host: string, command: string | readonly string[]): string {
    return this.cluster.must(host, this.engines.docker(host, command));
  }

  /** Creates a service whose tasks sleep and end immediately when they are stopped. */
  service(name: string, network: string, options: readonly string[] = []): void {
    this.must('node1', [
      ...'service create --detach --no-resolve-image --stop-signal SIGKILL --update-monitor 1s --restart-delay 1s'.split(
        ' ',
      ),
      ...['--name', name, '--network', network, ...options],
      ...'ubuntu sleep infinity'.split(' '),
    ]);
  }

  /** Waits until exactly `replicas` tasks of a service run. */
  async converged(service: string, replicas: number, timeoutMs = 90_000): Promise<void> {
    await eventually(
      `${service} has ${replicas} running tasks`,
      () => {
        const shown = this.must('node1', `service ls --filter name=${service} --format {{.Replicas}}`).trim();
        const containers = this.members(service).length;
        if (shown === `${replicas}/${replicas}` && containers === replicas) return true;
        throw new Error(
          `${shown}, ${containers} containers\n${this.must('node1', `service ps --no-trunc ${service}`)}`,
        );
      },
      timeoutMs,
      pollMs,
    );
  }

  /**
   * Scales a service. A dockerd manager that was killed before sometimes leaves one task too many. Any further change
   * of the service makes it check again.
   */
  async scale(service: string, replicas: number): Promise<void> {
    this.must('node1', `service scale --detach ${service}=${replicas}`);
    try {
      await this.converged(service, replicas, 30_000);
    } catch (error) {
      if (this.engines.kind('node1') === 'skeind') throw error;
      this.must('node1', `service update --detach --label-add asked=again ${service}`);
      await this.converged(service, replicas);
    }
  }

  /** Waits until an update of a service is complete. */
  async updated(service: string): Promise<void> {
    await eventually(
      `the update of ${service} is completed`,
      () => {
        const state = this.must('node1', ['service', 'inspect', '--format', '{{.UpdateStatus.State}}', service]).trim();
        if (state !== 'completed')
          throw new Error(`${state}\n${this.must('node1', `service ps --no-trunc ${service}`)}`);
        return true;
      },
      90_000,
    );
  }

  /** @returns the running containers of a service, from `ps` and `inspect` on every host. */
  members(service: string): Member[] {
    return this.hosts.flatMap((host) => {
      const filter = `label=com.docker.swarm.service.name=${service}`;
      const ids = this.must(host, ['ps', '-q', '--filter', filter]).split('\n').filter(Boolean);
      return ids.length === 0 ? [] : this.#inspect(host, ids);
    });
  }

  /** @returns one container of a host as a member. */
  member(host: string, container: string): Member {
    const [member] = this.#inspect(host, [container]);
    if (member === undefined) throw new Error(`no container ${container} on ${host}`);
    return member;
  }

  #inspect(host: string, ids: readonly string[]): Member[] {
    // Tasks do not reach each other on the ingress network.
    const addresses =
      '{{range $name, $each := .NetworkSettings.Networks}}{{if ne $name "ingress"}}{{$each.IPAddress}} {{end}}{{end}}';
    const format = `{{.Id}} {{.Name}} ${addresses}`;
    return this.must(host, ['inspect', '--format', format, ...ids])
      .split('\n')
      .filter(Boolean)
      .map((line) => {
        const [container = '', name = '', address = ''] = line.split(' ');
        return { host, container, name: name.replace('/', ''), address };
      });
  }

  /**
   * Checks that every member reaches every other by address and by name, and that all agree on the names and on the
   * tasks of `service`.
   */
  async everyoneTalks(service: string, network: string, given?: readonly Member[]): Promise<void> {
    await this.#talk(service, network, given, () => true);
  }

  /** Like `everyoneTalks`, but ignores what dockerds know of each other and of their own tasks. */
  async everyoneTalksAcross(service: string, network: string): Promise<void> {
    await this.#talk(service, network, undefined, this.#isAcross);
  }

  /**
   * Returns whether a Skein node is involved. dockerd 20.10 forgets the networks of a node that it once considered
   * dead, and then drops what that node says. So after kills and partitions, two dockerds may not find each other
   * again. A killed dockerd has also been seen without the name of its own new task, which all others had.
   */
  readonly #isAcross = (host: string, other: string): boolean =>
    this.engines.kind(host) === 'skeind' || this.engines.kind(other) === 'skeind';

  async #talk(
    service: string,
    network: string,
    given: readonly Member[] | undefined,
    concerns: (host: string, other: string) => boolean,
  ): Promise<void> {
    for (let index = 0; index < (given ?? this.members(service)).length; index++) {
      await eventually(`everyone hears number ${index} on ${network}`, () => {
        const all = given ?? this.members(service);
        const speaker = all[index];
        if (speaker) this.#talks(speaker, all, service, network, concerns);
        return true;
      });
    }
  }

  /** Runs all questions for one container in a single exec. */
  #talks(
    from: Member,
    all: readonly Member[],
    service: string,
    network: string,
    concerns: (host: string, other: string) => boolean,
  ): void {
    const heard = all.filter(({ host }) => concerns(from.host, host));
    const others = heard.filter(({ container }) => container !== from.container);
    const targets = others.flatMap(({ address, name }) => [address, name]);
    const script = [
      ...targets.map((target) => `ping -c 1 -W 2 ${target} >/dev/null 2>&1 || echo "no answer: ${target}"`),
      ...others.map(({ address }) => `nslookup ${address} 2>&1`),
      `echo; echo tasks; nslookup tasks.${service} 2>&1`,
    ].join('\n');
    const { stdout } = this.cluster.run(
      from.host,
      this.engines.docker(from.host, ['exec', from.container, 'sh', '-c', script]),
    );
    const label = `${from.name} on ${from.host} (${this.engines.kind(from.host)}): ${stdout}`;
    assert.doesNotMatch(stdout, /no answer/, label);
    for (const { name } of others)
      assert.ok(stdout.includes(`name = ${name}.${network}`), `${name} has no PTR; ${label}`);
    const tasks = stdout.slice(stdout.indexOf('\ntasks\n'));
    const aside = all.filter((member) => !heard.includes(member)).map(({ address }) => address);
    const found = [...tasks.matchAll(/Address: (\d+\.\d+\.\d+\.\d+)\n/g)]
      .map((match) => match[1] ?? '')
      .filter((address) => !aside.includes(address));
    const expected = heard.filter(({ name }) => name.startsWith(`${service}.`)).map(({ address }) => address);
    assert.deepEqual(found.sort(), expected.sort(), label);
  }

  /** @returns the endpoints of a network as each host's engine lists them. */
  endpoints(network: string): Endpoint[] {
    return this.hosts.flatMap((host) => {
      const words = this.engines.docker(host, ['network', 'inspect', '--format', '{{json .Containers}}', network]);
      const { stdout, exitCode } = this.cluster.run(host, words);
      if (exitCode !== 0) return [];
      const containers = JSON.parse(stdout) as Record<string, { IPv4Address: string; MacAddress: string }>;
      return Object.values(containers).map(({ IPv4Address, MacAddress }) => ({
        host,
        address: IPv4Address.replace(/\/.*/, ''),
        mac: MacAddress,
      }));
    });
  }

  /**
   * Checks that, on every host with the network, the kernel's entries are exactly those of the endpoints on other
   * hosts.
   */
  rowsAreExact(network: string, timeoutMs = 30_000): Promise<void> {
    return this.#rowsAre(network, timeoutMs, () => true);
  }

  /**
   * Like `rowsAgreeAcross`, but allows entries of unused addresses: entries of a restarted host are kept for a
   * minute.
   */
  rowsAreThere(network: string, timeoutMs: number): Promise<void> {
    const isExpected = (row: string, expected: readonly string[]): boolean =>
      expected.some((other) => other.startsWith(`${row.split(' ')[0]} `));
    return this.#rowsAre(network, timeoutMs, isExpected, this.#isAcross);
  }

  /** Like `rowsAreExact`, but ignores what two dockerds know of each other. */
  rowsAgreeAcross(network: string, timeoutMs: number): Promise<void> {
    return this.#rowsAre(network, timeoutMs, () => true, this.#isAcross);
  }

  async #rowsAre(
    network: string,
    timeoutMs: number,
    counts: (row: string, expected: readonly string[]) => boolean,
    concerns: (host: string, other: string) => boolean = () => true,
  ): Promise<void> {
    const id = this.must('node1', ['network', 'inspect', '--format', '{{.Id}}', network]).trim();
    await eventually(
      `the FDB and neighbour rows of ${network} are right`,
      () => {
        const endpoints = this.endpoints(network);
        const rowsOf = (some: readonly Endpoint[]): string[] => [
          ...some.map(({ mac, host }) => `${mac} dst ${this.address(host)}`),
          ...some.map(({ address, mac }) => `${address} lladdr ${mac}`),
        ];
        for (const host of new Set(endpoints.map((endpoint) => endpoint.host))) {
          const others = endpoints.filter((endpoint) => endpoint.host !== host);
          const expected = rowsOf(others.filter((other) => concerns(host, other.host))).sort();
          const aside = rowsOf(others.filter((other) => !concerns(host, other.host)));
          const rows = this.#rows(host, id).filter((row) => counts(row, expected) && !aside.includes(row));
          assert.deepEqual(rows, expected, `${network} on ${host} (${this.engines.kind(host)})`);
        }
        return true;
      },
      timeoutMs,
      pollMs,
    );
  }

  /** The permanent neighbour entries and all forwarding entries of a network's VXLAN device, sorted. */
  #rows(host: string, networkId: string): string[] {
    const directory = this.engines.kind(host) === 'dockerd' ? '/run/docker/netns' : '/run/skein/netns';
    const script = `for file in ${directory}/*-${networkId.slice(0, 10)}; do
      nsenter --net=$file bridge fdb show dev vxlan0; nsenter --net=$file ip neigh show dev vxlan0 nud permanent; done`;
    const lines = this.cluster.must(host, ['sh', '-c', script]).split('\n');
    return lines.flatMap((line) => /^\S+ (dst|lladdr) \S+/.exec(line)?.[0] ?? []).sort();
  }

  /**
   * Joins a worker of the tests' own for a moment. @returns the manager's messages to it. Its node is removed again.
   */
  probe(availability: 'active' | 'drain' = 'drain', milliseconds = 500): Recorded[] {
    const directory = mkdtempSync(join(tmpdir(), 'skein-probe-'));
    try {
      const script = join(import.meta.dirname, 'probe.ts');
      const words = [process.execPath, '--conditions=source', '--disable-warning=ExperimentalWarning', script];
      const given = [`${managerAddress}:2377`, this.token, directory, availability, String(milliseconds)];
      const { nodeId, messages } = JSON.parse(this.cluster.must('outside', [...words, ...given])) as {
        nodeId: string;
        messages: { method: string; bytes: string }[];
      };
      this.must('node1', `node rm --force ${nodeId}`);
      return messages.map(({ method, bytes }) => ({ method, bytes: Buffer.from(bytes, 'base64') }));
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  }

  /** The swarm's gossip keys, oldest first, as the manager sends them to a worker. */
  gossipKeys(): Uint8Array[] {
    const first = this.probe().find(({ method }) => method === 'Session');
    if (!first) throw new Error('the manager sent no Session message');
    return fromBinary(SessionMessageSchema, first.bytes)
      .networkBootstrapKeys.filter(({ subsystem }) => subsystem === 'networking:gossip')
      .sort((a, b) => Number(a.lamportTime - b.lamportTime))
      .map(({ key }) => key);
  }

  /**
   * The lines of a dockerd's log that complain about gossip. One "timed out" bulk sync with each peer is dockerd's
   * own fault: 20.10 keeps one waiting request per peer, so the first of two overlapping bulk syncs with one peer
   * always ends this way, also between dockerds (libnetwork's bulkSyncAckTbl).
   */
  gossipComplaints(host: string): string[] {
    const peersExcused = new Set<string>();
    return readFileSync(dockerdLog(this.cluster, host), 'utf8')
      .split('\n')
      .filter((line) => /level=(error|fatal)/.test(line) && /memberlist|networkdb|gossip|bulk sync/i.test(line))
      .filter((line) => {
        const peer = /Bulk sync to node (\w+) timed out/.exec(line)?.[1];
        if (peer === undefined || peersExcused.has(peer)) return true;
        peersExcused.add(peer);
        return false;
      });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
  }
}
