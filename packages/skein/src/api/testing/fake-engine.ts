/** An engine on top of fakes, with a socket in its own temporary directory and answers of a real dockerd as data. */

import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { EventBus, SkeinError, silentLogger } from '../../base/index.ts';
import type {
  EncryptionReport,
  GatewayNetwork,
  LocalNetwork,
  OverlayContainer,
  OverlayDriver,
  OverlayNetwork,
} from '../../net/overlay/types.ts';
import type { PublishedPort } from '../../net/sandbox/types.ts';
import type { FlowsReport } from '../../observe/traffic/types.ts';
import type { Builder } from '../../runtime/build/index.ts';
import type { StandaloneContainers } from '../../runtime/standalone/types.ts';
import { NodeVolumes } from '../../swarm/rpc/index.ts';
import { TaskExecs } from '../../tasks/exec/index.ts';
import { startEngine } from '../server.ts';
import type { Diagnosis, EngineOptions, EngineServer, EngineSettings } from '../types.ts';
import { FakeSwarmNode } from './fake-cluster.ts';
import { FakeRuntime, fakeContainer } from './fake-runtime.ts';
import { reference } from './reference.ts';

export interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly text: string;
  readonly json: unknown;
}

/** The output and exit code of a `docker` command. */
export interface Print {
  readonly stdout: string;
  readonly stderr: string;
  readonly exitCode: number;
}

/** A diagnosis without findings. */
export const fakeDiagnosis: Diagnosis = {
  gossip: () => undefined,
  facts: async () => {
    throw new SkeinError('Unimplemented', 'the fake has no facts');
  },
  examine: async () => {
    throw new SkeinError('Unimplemented', 'the fake has no doctor');
  },
  testWebhook: async () => {
    throw new SkeinError('Unimplemented', 'the fake sends no alarms');
  },
  warnings: () => [],
  findings: () => [],
  checkedAt: () => '',
  networks: () => [],
};

export const fakeUsage: EngineOptions['usage'] = {
  own: async () => ({
    cpu: { count: 2, seconds: 12.5, busy: null },
    memory: { total: 4e9, available: 3e9 },
    disks: [{ path: '/var/lib/skein', size: 40e9, free: 4e9, inodes: 1e6, freeInodes: 9e5 }],
    dataRoot: '/var/lib/skein',
  }),
  report: async () => ({ nodes: [] }),
  ofService: async () => ({ nodes: [] }),
};

const counts = {
  errors: 0,
  waits: 0,
  bytes: 100,
  packets: 2,
  attempts: 1,
  accepts: 0,
  refusals: 0,
  resets: 0,
  unanswered: 1,
  retransmits: 0,
};
const noFlows: FlowsReport = { seconds: 60, flows: [], other: { bytes: 0, packets: 0 }, missing: [] };
export const fakeTraffic: EngineOptions['traffic'] = {
  report: async () => noFlows,
  follow: async function* () {
    yield noFlows;
  },
  totals: () => [{ source: 'web', destination: 'db', protocol: 'tcp', toServer: true, counts }],
  dropped: () => [{ network: 'shop', reason: 'NETFILTER_DROP', packets: 4 }],
  queries: async () => ({ results: { own: 3 }, upstreamTotals: new Map([['192.0.2.53', { slow: 2 }]]) }),
};

const noNode = () => Promise.reject(new Error('the fake has no nodes'));
export const noNodes: EngineOptions['nodes'] = {
  channels: { open: noNode, ask: noNode, serve: () => undefined, nodes: () => [] },
  needs: { isNeeded: async () => false },
  volumeNeeds: { isNeeded: async () => false },
  standIns: { check: async () => [], noteCreated: async () => {} },
  mayOrder: () => false,
};
export const noNodeVolumes = new NodeVolumes(noNodes.channels);

export const noImagePins: EngineOptions['imagePins'] = {
  resolve: async () => undefined,
  pin: async () => [],
  requireCurrent: async () => {},
  wanted: () => new Set(),
};

const label = { kind: 'service', name: 'db', key: 'skein.policy.from', entry: 'web:5432' };
const denied = { client: 'web', server: 'db', port: '5432/tcp', network: 'shop', nodes: [], reason: '', label };
export const fakeVerdicts: EngineOptions['verdicts'] = {
  ask: async () => ({ version: '', problems: [], since: {}, fullAt: 0, attempts: [] }),
  totals: () => [{ ...denied, verdict: 'deny', count: 2 }],
};

export const fakeBuilder: Builder = {
  results: { find: () => undefined, note: async () => {}, forget: async () => {} },
  build: () => {
    throw new SkeinError('Unimplemented', 'the fake builds no images');
  },
  prune: async () => 0,
  size: async () => 0,
};

export const fakeBuildKit: EngineOptions['buildKit'] = {
  build: () => {
    throw new SkeinError('Unimplemented', 'the fake builds no images');
  },
  serveControl: async () => {},
  serveSession: async () => {},
};

function refuseNodeNetwork(): never {
  throw new Error('this test has no networks of the host');
}
const none = { list: () => [], create: refuseNodeNetwork, remove: refuseNodeNetwork };
export const noNodeNetworks = { ...none, configs: none };

/** Standalone containers, none of which exist. */
export function fakeStandalone(): StandaloneContainers {
  const unused = async (): Promise<never> => {
    throw new SkeinError('Unimplemented', 'the fake has no standalone containers');
  };
  return {
    adopt: unused,
    has: () => false,
    create: unused,
    start: unused,
    stop: unused,
    kill: unused,
    restart: unused,
    rename: unused,
    remove: unused,
    update: unused,
    released: async () => {},
    settled: async () => {},
    networking: () => undefined,
    connect: unused,
    disconnect: unused,
    leaveSwarm: unused,
    [Symbol.asyncDispose]: async () => {},
  };
}

class FakeNetworking {
  containers: OverlayContainer[] = [];
  localNetworks: LocalNetwork[] = [];
  gateway: GatewayNetwork | undefined;

  encryption(): EncryptionReport {
    return { keySince: undefined, plaintextFrom: [] };
  }

  contract(): OverlayDriver {
    const unused = async (): Promise<never> => {
      throw new Error('the engine must not change networks');
    };
    return {
      fastPath: 'tcx',
      adopt: unused,
      setEncryptionKeys: unused,
      setRules: unused,
      setNodes: () => {},
      takeVerdicts: () => [],
      guards: () => [],
      encryption: () => this.encryption(),
      requireEncryption: () => {},
      get underlay(): never {
        throw new Error('the engine must not open sockets between nodes');
      },
      requireWireguard: async () => {},
      setWireguard: unused,
      underlayOf: () => {
        throw new Error('the engine must not open sockets between nodes');
      },
      openProbe: unused,
      joinCluster: unused,
      leaveCluster: unused,
      attach: unused,
      detach: unused,
      createGateway: unused,
      removeGateway: unused,
      setLoadBalancerAddresses: unused,
      container: (containerId) => this.containers.find((container) => container.containerId === containerId),
      containers: () => this.containers,
      networks: () => this.localNetworks,
      gatewayNetwork: () => this.gateway,
      inspect: () => [],
      flush: () => {},
      pauseRepairs: () => {},
      setCachesFlows: () => {},
      hostNetwork: (address) => ({ address, subnets: [], gatewaySubnet: '', mtu: 1500, wireguardMtu: 1440 }),
      hasIpv6: () => false,
      [Symbol.asyncDispose]: async () => {},
    };
  }
}

/** The settings in /info of a daemon without a configuration file. */
export const plainSettings: EngineSettings = {
  logDriver: 'json-file',
  runtimes: {},
  defaultRuntime: 'runc',
  limitsDockerSocket: true,
  reportsAsDocker: true,
  mirrors: [],
  insecureRegistries: [],
  httpProxy: '',
  httpsProxy: '',
  noProxy: '',
};

export class FakeEngine implements AsyncDisposable {
  readonly runtime = new FakeRuntime(reference.imageInspect, reference.imageSummary);
  readonly swarm = new FakeSwarmNode(reference.caCertificate);
  readonly taskExecs = new TaskExecs({
    swarm: this.swarm,
    queries: { open: () => Promise.reject(new SkeinError('Unavailable', 'the fake has no nodes')) },
  });
  readonly taskReach = {
    forward: () => Promise.reject(new SkeinError('Unavailable', 'the fake has no nodes')),
    capture: () => Promise.reject(new SkeinError('Unavailable', 'the fake has no nodes')),
  };
  readonly networking = new FakeNetworking();
  readonly standalone = fakeStandalone();
  readonly taskPorts = new Map<string, readonly PublishedPort[]>();
  readonly events = new EventBus();
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-engine-'));
  readonly socketPath = join(this.directory, 'docker.sock');
  #server: EngineServer | undefined;

  static async start(
    options: Partial<Pick<EngineOptions, 'tcp' | 'metrics' | 'headersTimeoutMs' | 'logger'>> = {},
  ): Promise<FakeEngine> {
    const engine = new FakeEngine();
    engine.#server = await startEngine({
      ...options,
      socketPath: engine.socketPath,
      runtime: engine.runtime,
      networking: engine.networking.contract(),
      standalone: engine.standalone,
      builder: fakeBuilder,
      buildKit: fakeBuildKit,
      containerNetwork: engine.containerNetwork(),
      nodeNetworks: noNodeNetworks,
      swarm: engine.swarm,
      imagePins: noImagePins,
      taskExecs: engine.taskExecs,
      taskReach: engine.taskReach,
      nodeVolumes: noNodeVolumes,
      nodes: noNodes,
      events: engine.events,
      logger: options.logger ?? silentLogger(),
      version: { version: '0.1.0', gitCommit: 'abcdef0', buildTime: '2026-11-25T00:00:00Z' },
      host: {
        id: 'f3b0c442-98fc-1c14-9afb-f4c8996fb924',
        hostname: 'node1',
        dataRoot: '/var/lib/skein',
        labels: [],
        debug: false,
        settings: plainSettings,
        started: new Date(),
      },
      diagnosis: fakeDiagnosis,
      usage: fakeUsage,
      traffic: fakeTraffic,
      verdicts: fakeVerdicts,
      tracer: { trace: () => Promise.reject(new SkeinError('NotFound', 'this engine has no containers')) },
    });
    return engine;
  }

  containerNetwork(): EngineOptions['containerNetwork'] {
    return {
      bindings: (id) => this.taskPorts.get(id) ?? [],
      sandbox: (id) => {
        const key = this.networking.contract().container(id)?.networkNamespace;
        return key === undefined ? undefined : { id: 'b'.repeat(64), key };
      },
      nodeEndpoints: () => [],
    };
  }

  get metricsPort(): number | undefined {
    return this.#server?.metricsPort;
  }

  /** Port of the TCP listener. */
  get port(): number {
    if (this.#server?.port === undefined) throw new Error('started without `tcp`');
    return this.#server.port;
  }

  /** Adds a running container that is on `network`. */
  addContainer(id: string, name: string, network: OverlayNetwork): void {
    this.runtime.containers.set(id, fakeContainer(reference.containerInspect, id, name));
    const endpoint = {
      id: 'e'.repeat(64),
      network,
      address: '10.0.1.4/24',
      mac: '02:42:0a:00:01:04',
      interfaceName: 'eth0',
      aliases: [id.slice(0, 12)],
    };
    const gateway = { id: 'd'.repeat(64), address: '172.18.0.3/16', mac: '02:42:ac:12:00:03', interfaceName: 'eth1' };
    this.networking.containers.push({
      containerId: id,
      containerName: name,
      networkNamespace: `/run/skein/netns/${id.slice(0, 12)}`,
      endpoints: [endpoint],
      gateway,
    });
    this.networking.localNetworks.push({
      network,
      created: new Date(),
      endpoints: [{ containerId: id, containerName: name, endpoint }],
      peers: [{ name: 'f15fc682712c', address: '172.31.1.5' }],
    });
    this.networking.gateway = {
      id: 'a'.repeat(64),
      name: 'docker_gwbridge',
      labels: {},
      options: {
        'com.docker.network.bridge.enable_icc': 'false',
        'com.docker.network.bridge.enable_ip_masquerade': 'true',
        'com.docker.network.bridge.name': 'docker_gwbridge',
      },
      subnet: '172.18.0.0/16',
      gateway: '172.18.0.1',
      created: new Date(),
      endpoints: [{ containerId: id, endpoint: gateway }],
    };
  }

  /** Runs the real docker CLI against the engine. */
  docker(...words: string[]): Promise<Print> {
    return this.dockerWithInput(undefined, ...words);
  }

  dockerWithInput(input: string | undefined, ...words: string[]): Promise<Print> {
    const environment = {
      PATH: process.env.PATH ?? '',
      HOME: this.directory,
      DOCKER_HOST: `unix://${this.socketPath}`,
    };
    return new Promise((resolve, reject) => {
      const child = execFile('docker', words, { env: environment, timeout: 20_000 }, (error, stdout, stderr) => {
        if (error !== null && typeof error.code !== 'number') reject(error);
        else resolve({ stdout, stderr, exitCode: typeof error?.code === 'number' ? error.code : 0 });
      });
      child.stdin?.end(input);
    });
  }

  /** Sends a request; `body` is sent as JSON unless it is a string. */
  async request(method: string, path: string, body?: unknown, headers: Record<string, string> = {}): Promise<Answer> {
    const payload = body === undefined ? undefined : typeof body === 'string' ? body : JSON.stringify(body);
    return new Promise((resolve, reject) => {
      const sent = request(
        {
          socketPath: this.socketPath,
          method,
          path,
          headers: { ...(payload === undefined ? {} : { 'Content-Type': 'application/json' }), ...headers },
        },
        (response) => {
          const chunks: Buffer[] = [];
          response.on('data', (chunk: Buffer) => chunks.push(chunk));
          response.on('error', reject);
          response.on('end', () => {
            const text = Buffer.concat(chunks).toString('latin1');
            resolve({
              status: response.statusCode ?? 0,
              headers: response.headers,
              text,
              get json() {
                return JSON.parse(text) as unknown;
              },
            });
          });
        },
      );
      sent.on('error', reject);
      sent.end(payload);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server?.close();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** An overlay network with the given properties. */
export function fakeOverlay(properties: Partial<OverlayNetwork> = {}): OverlayNetwork {
  return {
    id: 'n',
    name: 'net',
    subnets: [],
    internal: false,
    ingress: false,
    encrypted: false,
    labels: {},
    options: {},
    attachable: false,
    ...properties,
  };
}

/** Whether the real docker CLI is installed. */
export const hasDockerCli = (process.env.PATH ?? '')
  .split(':')
  .some((directory) => existsSync(join(directory, 'docker')));
