/** A generated cluster of the size that the dashboard is made for: 20 hosts, 200 services, 2,000 tasks. */
import type { Timeline } from '../../../packages/skein/src/base/engine-api/timeline.ts';
import type { PolicyReach } from '../../../packages/skein/src/base/policy/api.ts';
import type { UsageReport } from '../../../packages/skein/src/observe/host/report.ts';
import type { Finding, FindingsUpdate } from '../../../packages/skein/src/observe/model/findings.ts';
import type { TraceReport } from '../../../packages/skein/src/observe/model/trace.ts';
import type { ClusterState, Flow, FlowsUpdate } from '../../../packages/skein/src/observe/traffic/types.ts';

const size = { hosts: 20, stacks: 24, tasksPerService: 10 } as const;
const seconds = 60;
const stackNames = [
  ...['shop', 'payments', 'search', 'media', 'accounts', 'billing', 'catalog', 'checkout', 'mail', 'reports', 'chat'],
  ...['maps', 'orders', 'returns', 'stock', 'prices', 'loyalty', 'partners', 'support', 'blog', 'careers', 'press'],
  ...['ads', 'labs'],
];
/** Each stack has these services, in a chain of callers. */
const roles = ['web', 'api', 'worker', 'cache', 'db', 'queue', 'admin', 'cron'] as const;
const calls = [
  ...[
    ['web', 'api', 8080],
    ['api', 'db', 5432],
    ['api', 'cache', 6379],
    ['api', 'queue', 5672],
  ],
  ...[
    ['worker', 'queue', 5672],
    ['worker', 'db', 5432],
    ['admin', 'api', 8080],
  ],
] as const;
const shared = ['traefik', 'prometheus', 'loki', 'registry', 'vault', 'postgres-backup', 'minio', 'grafana'] as const;

/** Small numbers without order that are the same in each run. */
const random = (seed: number, limit: number): number => (Math.imul(seed + 1, 2_654_435_761) >>> 8) % limit;
const host = (index: number): string => `node${(index % size.hosts) + 1}`;

function service(name: string, stack: string, networks: readonly string[], ports: readonly string[], wanted: number) {
  const container = {
    image: `registry.example/${name}:1.4@sha256:${'5f'.repeat(32)}`,
    limits: { memoryBytes: 2 ** 28 },
  };
  return { id: `id-${name}`, name, stack, ...container, running: wanted, wanted, networks, ports, meshPorts: ports };
}

const services: ClusterState['services'] = [
  ...stackNames
    .slice(0, size.stacks)
    .flatMap((stack, index) =>
      roles.map((role) =>
        service(
          `${stack}_${role}`,
          stack,
          [`${stack}_default`, ...(role === 'web' ? ['proxy'] : [])],
          [],
          Math.max(1, size.tasksPerService - 4 + random(index * 8 + role.length, 9)),
        ),
      ),
    ),
  ...shared.map((name) =>
    service(
      name,
      '',
      name === 'traefik' ? ['proxy'] : ['monitoring'],
      name === 'traefik' ? ['80/tcp', '443/tcp'] : [],
      20,
    ),
  ),
].map((each) =>
  each.name === 'media_worker'
    ? { ...each, running: each.wanted - 2, problem: 'no suitable node (insufficient resources on 20 nodes)' }
    : each.name === 'shop_db'
      ? { ...each, policy: { mode: 'enforce', from: ['api:5432'] } }
      : each,
);

export const cluster: ClusterState = {
  manager: true,
  nodes: Array.from({ length: size.hosts }, (_, index) => ({
    id: `node-${index}`,
    hostname: host(index),
    manager: index < 3,
    state: 'ready',
    availability: index === 18 ? 'drain' : 'active',
    address: `10.1.0.${index + 1}`,
    cpus: 8,
    memoryBytes: 32 * 2 ** 30,
    ...(index === 1 && { unfit: 'the disk of /var/lib/skein is full' }),
  })),
  services,
  tasks: services.flatMap(({ name, running, wanted, problem = '' }, index) =>
    Array.from({ length: wanted }, (_, slot) => ({
      id: `${name}-${slot}`,
      name: `${name}.${slot + 1}`,
      service: name,
      node: slot < running ? host(index * 7 + slot * 3) : '',
      state: slot < running ? ('running' as const) : ('starting' as const),
      message: slot < running ? '' : problem,
    })),
  ),
  networks: [...new Set(services.flatMap(({ networks }) => networks))].map((name, index) => ({
    id: `network-${index}`,
    name,
    subnets: [`10.0.${index + 1}.0/24`],
    ...(name === 'proxy' && { policy: { mode: 'enforce' as const, from: ['traefik'] } }),
  })),
};

/** node2 has a full disk, node3 few inodes, node4 does not answer, and the data root of node5 hangs. */
export const usage: UsageReport = {
  nodes: cluster.nodes.map(({ id, hostname }, index) => {
    if (index === 3) return { id, hostname, problem: 'it does not answer' };
    const disk = { path: '/var/lib/skein', size: 200e9, free: 120e9, inodes: 1e6, freeInodes: 9e5 };
    const lacks = [{}, { free: 40e6, level: 'full' as const }, { freeInodes: 50_000, level: 'low' as const }][index];
    const cpu = { count: 8, seconds: 1000, busy: index === 4 ? null : (index + 5) / 25 };
    const memory = { total: 32 * 2 ** 30, available: (24 - index) * 2 ** 30 };
    const tasks = cluster.tasks
      .filter((task) => task.service === 'shop_api' && task.node === hostname)
      .map((task) => ({ id: task.id, memoryBytes: 2 ** 26, cpus: 0.05 }));
    return {
      id,
      hostname,
      usage: { cpu, memory, tasks, disks: [{ ...disk, ...lacks }], dataRoot: index === 4 ? '/hangs' : disk.path },
    };
  }),
};

const entry = (minutesAgo: number) => {
  const time = new Date(Date.now() - minutesAgo * 60_000).toISOString();
  return { Time: time, Last: time, Count: 1, Detail: '', Who: '', Services: ['shop_api'], Nodes: [], Stack: 'shop' };
};

export const timeline: Timeline = {
  Entries: [
    {
      ...{
        ...entry(0),
        Time: entry(2000).Time,
        Count: 12,
        Kind: 'task-failed',
        Level: 'warn',
        Text: 'shop_api.2 failed',
      },
      Detail: `task: non-zero exit (1); last output: <b>Error</b> | panic: ${'x'.repeat(120)}`,
    },
    { ...entry(1500), Kind: 'service-updated', Level: 'info', Text: 'shop_api was updated', Who: 'ci' },
  ],
  Warnings: [],
};

/** What shop_web reaches. */
export const reach: PolicyReach = {
  servers: [
    { name: 'shop_api', network: 'shop_default', audited: false },
    { name: 'shop_cache', network: 'shop_default', ports: ['6379'], audited: false },
    { name: 'shop_db', network: 'shop_default', ports: [], audited: false },
  ],
};

function flow(client: string, server: string, port: number, weight: number): Flow {
  const attempts = weight * 6;
  const nodesOf = (name: string): string[] => [
    ...new Set(cluster.tasks.filter((task) => task.service === name && task.node !== '').map(({ node }) => node)),
  ];
  return {
    client,
    server,
    ports: [`${port}/tcp`],
    networks: [
      client === 'outside' ? 'ingress' : (services.find(({ name }) => name === server)?.networks[0] ?? 'proxy'),
    ],
    clientNodes: nodesOf(client),
    serverNodes: nodesOf(server),
    toServer: { bytes: weight * 40_000, packets: weight * 300 },
    toClient: { bytes: weight * 400_000, packets: weight * 400 },
    connections: { attempts, accepts: attempts, refusals: 0, unanswered: 0, resets: 0 },
    retransmits: 0,
    failedShare: 0,
    retransmitShare: 0,
    state: 'healthy',
  };
}

/** Every third connection of the shop's API fails. */
const failing: Flow = {
  ...flow('shop_api', 'shop_db', 5432, 20),
  connections: { attempts: 120, accepts: 83, refusals: 0, unanswered: 37, resets: 0 },
  failedShare: 37 / 120,
  retransmitShare: 0.02,
  state: 'failing',
};
const degraded: Flow = {
  ...flow('search_api', 'search_cache', 6379, 30),
  retransmits: 900,
  retransmitShare: 0.043,
  state: 'degraded',
};

const healthy: readonly Flow[] = [
  flow('outside', 'traefik', 443, 400),
  ...stackNames.flatMap((stack, index) => [
    ...calls.map(([client, server, port]) =>
      flow(`${stack}_${client}`, `${stack}_${server}`, port, 1 + random(index * 31 + port, 60)),
    ),
    flow('traefik', `${stack}_web`, 80, 5 + random(index, 90)),
    ...roles.map((role) => flow('prometheus', `${stack}_${role}`, 9100, 1)),
  ]),
  flow('checkout_api', 'payments_api', 8080, 40),
  flow('shop_api', 'catalog_api', 8080, 70),
  flow('shop_api', 'search_api', 8080, 55),
  flow('orders_worker', 'mail_queue', 5672, 4),
];
const unhealthy = [failing, degraded];

export const flows: FlowsUpdate = {
  complete: true,
  seconds,
  denials: [
    {
      ...{ client: 'shop_web', server: 'shop_db', port: '5432/tcp', network: 'shop', verdict: 'deny', count: 3 },
      nodes: ['node1'],
      reason: 'skein.policy.from of service shop_db does not list web:5432',
      command: "skein service update --label-add 'skein.policy.from=api:5432, web:5432' shop_db",
    },
  ],
  flows: [
    ...unhealthy,
    ...healthy.filter(
      (each) => !unhealthy.some(({ client, server }) => client === each.client && server === each.server),
    ),
  ],
  gone: [],
  other: { bytes: 0, packets: 0 },
  missing: [],
};

const found: readonly Finding[] = [
  {
    check: 'tunnel',
    severity: 'fail',
    subject: 'node4 -> node9: UDP 4789 does not arrive',
    affects: 'connections between containers on node4 and node9, on all overlay networks',
    cause: 'TCP 7946 works both ways, so a firewall probably drops UDP 4789',
    remedy: 'open UDP 4789 from 10.1.0.4 to 10.1.0.9',
    evidence: ['3 probes sent, 0 answered', 'TCP 7946: 0.4 ms'],
  },
  {
    kind: 'connections-fail',
    check: 'traffic',
    severity: 'fail',
    subject: 'connections from shop_api to shop_db fail',
    affects: '12 of the last 40 connections',
    seen: 'they get no answer within a second',
    tested: ['a ping from shop_api.1 gets an answer', 'a new connection from node1 gets none'],
    possible: [
      { cause: 'a firewall drops them', test: 'on node9: nft list ruleset shows a rule', remedy: 'remove that rule' },
      { cause: 'shop_db accepts too slowly', test: 'on node9: ss -ltn shows a full queue' },
    ],
    remedy: 'skein trace shop_api shop_db:5432',
    flow: { client: 'shop_api', server: 'shop_db' },
  },
  {
    check: 'programs',
    severity: 'fail',
    subject: 'shop_admin is not healthy',
    remedy: 'docker service ps shop_admin',
    symptomOf: 'node4 -> node9: UDP 4789 does not arrive',
  },
  {
    check: 'listener',
    severity: 'warn',
    subject: 'billing_api.2 listens only on 127.0.0.1:8080',
    affects: 'published port 8080, which forwards to this task',
    remedy: 'make the program listen on 0.0.0.0:8080',
  },
];
export const findings: FindingsUpdate = { findings: found, verdict: 'fail', checkedAt: new Date().toISOString() };

/** The trace of the failing connection. */
export const trace: TraceReport = {
  version: 1,
  source: { name: 'shop_api.1', node: 'node1' },
  target: 'shop_db',
  port: 5432,
  protocol: 'tcp',
  resolution: '"shop_db" is 10.0.1.9: a virtual IP for 3 tasks.',
  tasks: [
    ...[1, 2].map((slot) => ({
      name: `shop_db.${slot}`,
      node: `node${slot + 1}`,
      address: `10.0.1.1${slot}`,
      path: 'fast path' as const,
      replyUs: 120 + slot * 9,
      fullSizeUs: 140 + slot * 11,
      state: 'ok' as const,
      problem: '',
    })),
    {
      name: 'shop_db.3',
      node: 'node9',
      address: '10.0.1.13',
      path: 'fast path',
      replyUs: null,
      fullSizeUs: null,
      state: 'failed',
      problem: 'no reply',
      cause: {
        hops: [
          { node: 'node1', place: 'balance', text: 'round robin over 10.0.1.11, .12 and .13', state: 'ok' },
          { node: 'node1', place: 'eth0', text: 'packet to 10.0.1.13 left shop_api.1', state: 'ok' },
          ...['node1', 'node9', 'node1']
            .flatMap((node) =>
              ['bridge', 'underlay'].map((place) => ({ node, place, text: 'the packet passed', state: 'ok' as const })),
            )
            .slice(0, -1),
          {
            node: 'node1',
            place: 'peer row',
            text: '10.0.1.13 points to 10.1.0.8 (node8)',
            state: 'here',
            details: ['should be 10.1.0.9 (node9) since 02:14'],
          },
        ],
        because: 'node1 does not know that the task moved; its record is 41 min old',
        fix: 'restart skeind on node1; its containers keep running',
      },
    },
  ],
  state: 'failed',
  milliseconds: 2100,
};
