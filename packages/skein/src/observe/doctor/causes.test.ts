/** One cause is one finding, and the others are its symptoms. The facts were recorded on two lab hosts. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { ClusterFacts, HostFacts, ReplicaFacts, Snapshot } from '../model/facts.ts';
import type { Finding } from '../model/findings.ts';
import type { HostProblem } from '../model/host.ts';
import { withSymptoms } from './causes.ts';
import { availableChecks, declaredKinds, isCause, isProblem, reportOn } from './index.ts';

const recorded = JSON.parse(readFileSync(new URL('./fixtures/two-nodes.json', import.meta.url), 'utf8')) as Snapshot;
const { cluster = assert.fail() } = recorded;
const [first = assert.fail(), second = assert.fail()] = recorded.hosts.map((host) => ({
  ...host,
  containers: host.containers.map((each) => ({ ...each, unknownNames: [], publishes: [] })),
}));
const { id: secondId, address } = second.node;

interface Scene extends Partial<Snapshot> {
  readonly node2?: Partial<ClusterFacts['nodes'][number]>;
  readonly replicas?: Readonly<Record<string, Partial<ReplicaFacts>>>;
}

/** @returns the subject of each cause, with those of its symptoms. */
function causesOf({ node2, replicas = {}, ...rest }: Scene): Record<string, string[]> {
  const nodes = cluster.nodes.map((node) => (node.id === secondId ? { ...node, ...node2 } : node));
  const services = cluster.services.map((service) => ({
    ...service,
    replicas: { wanted: 1, running: 1, starting: 0, crashes: 0, error: '', ...replicas[service.name] },
  }));
  const healthy = { ...recorded, traffic: [], hosts: [first, second], cluster: { ...cluster, nodes, services } };
  const problems = reportOn([{ ...healthy, ...rest }]).findings.filter(isProblem);
  const symptomsOf = (cause: string) => problems.filter(({ symptomOf }) => symptomOf === cause);
  return Object.fromEntries(
    problems.filter(isCause).map(({ subject }) => [subject, symptomsOf(subject).map((each) => each.subject)]),
  );
}

const onSecond = (change: Partial<HostFacts>): Scene => ({ hosts: [first, { ...second, ...change }] });
const away = (reason: string): Scene => ({
  hosts: [first],
  silent: [{ nodeId: secondId, hostname: 'node2', address, alive: false, answers: true, reason }],
});
const lost = { running: 0, error: 'its node is down', troubledOn: [secondId] };
const crashing = { running: 0, crashes: 3, error: 'task: non-zero exit (1)', troubledOn: [first.node.id] };
const problem = (subject: string, level: HostProblem['level'] = 'unfit'): HostProblem => ({
  subject,
  level,
  cause: '',
  remedy: '',
});
const withProblems = (...problems: HostProblem[]): Partial<HostFacts> => ({ condition: { problems, pending: [] } });
function failing(client: string, server: string): Scene {
  const counts = { attempts: 9, refusals: 9, unanswered: 0, retransmits: 0 };
  return { traffic: [{ client, server, ports: ['80/tcp'], ...counts, retransmitShare: 0, recent: counts }] };
}

test('a kind explains only checks and kinds that exist', () => {
  const known = new Set([...availableChecks, ...declaredKinds().map(({ name }) => name)]);
  const named = declaredKinds().flatMap(({ explains = [] }) => explains);
  assert.deepEqual(
    named.filter((name) => !known.has(name)),
    [],
  );
});

test('a dead host is one cause, but a service that crashes elsewhere is another', () => {
  const dead = { ...away('timed out'), node2: { ready: false } };
  assert.deepEqual(causesOf({ ...dead, replicas: { cache: lost, web: crashing } }), {
    'node2 is down': ['node2 does not answer node1', 'cache lacks replicas'],
    'tasks of web fail again and again': [],
  });
  const unplaced = { running: 0, error: 'no suitable node (volume data is on node2, which is down)' };
  assert.deepEqual(Object.keys(causesOf({ ...dead, replicas: { cache: unplaced } })), ['node2 is down']);
  const misplaced = { ...lost, placement: { unsatisfied: ['node.labels.disk==ssd'] } };
  assert.ok('cache lacks replicas' in causesOf({ ...dead, replicas: { cache: misplaced } }));
});

test('a dead daemon is one cause', () => {
  const scene = { ...away('skeind has stopped'), node2: { ready: false, hostAnswers: true } };
  assert.deepEqual(causesOf({ ...scene, replicas: { cache: { ...lost, lostOn: [secondId] } } }), {
    'node2 is down': ['node2 does not answer node1', 'the managers do not hear of 1 task of cache'],
  });
});

test('a stopped daemon is the cause only while its host answers', () => {
  const because = (hostAnswers: boolean) => {
    const nodes = cluster.nodes.map((node) => (node.id === secondId ? { ...node, ready: false, hostAnswers } : node));
    const snapshot = { ...recorded, ...away('skeind has stopped'), cluster: { ...cluster, nodes } };
    return reportOn([snapshot], ['control']).findings[0]?.because;
  };
  assert.deepEqual([because(true), because(false)], ['skeind has stopped', undefined]);
});

test('a daemon that is locked or fails to start does not count as stopped', () => {
  const explain = (swarmState: 'locked' | 'error') => {
    const nodes = cluster.nodes.map((node) => (node.id === secondId ? { ...node, ready: false, manager: true } : node));
    const scene = away('it does not answer');
    const silent = scene.silent?.map((each) => ({ ...each, swarmState })) ?? [];
    const snapshot = { ...recorded, ...scene, silent, cluster: { ...cluster, nodes, autolock: true } };
    const { because, remedy } = reportOn([snapshot], ['nodes']).findings[0] ?? {};
    return [because, remedy];
  };
  assert.deepEqual(explain('locked'), ['it has restarted, and is locked', 'on node2: docker swarm unlock']);
  assert.deepEqual(explain('error'), ['its swarm node fails to start', 'on node2, this shows the error: skein doctor']);
});

test('a silent port is blamed on a firewall only if another port of the host answers', () => {
  const because = (error: string) => {
    const swarm = { state: 'active', error: '', managers: [{ nodeId: secondId, address, port: 2377, error }] };
    const snapshot = { ...recorded, ...away('timed out'), hosts: [{ ...first, swarm }] };
    return reportOn([snapshot], ['control']).findings[0]?.because;
  };
  assert.deepEqual([because(''), because('no answer')], ['a firewall drops TCP 7946', undefined]);
});

test('a full disk is one cause', () => {
  const space = { size: 100, free: 0, inodes: 9, freeInodes: 9 };
  const mounts = [
    { target: '/data', source: '/v', fault: { kind: 'full', lacks: 'space', space, isTmpfs: false } },
  ] as const;
  const scene = onSecond({
    ...withProblems(problem('the disk of /var/lib/skein is full'), problem('containerd cannot start')),
    etcd: { state: 'failing', program: 'etcd', reason: 'no space left on device' },
    strains: [{ name: 'web.1.x', service: 'web', mounts }],
  });
  assert.deepEqual(causesOf({ ...scene, node2: { ready: false }, replicas: { cache: lost } }), {
    'node2: the disk of /var/lib/skein is full': [
      'node2: containerd cannot start',
      'the etcd of manager node2 is down',
      'node2 is down',
      'cache lacks replicas',
      'web cannot write to /data',
    ],
  });
});

test('a full disk explains no failure that also happens elsewhere, and no clone', () => {
  const scene = onSecond(withProblems(problem('the disk of /data is full')));
  const replicas = { web: { ...crashing, troubledOn: [first.node.id, secondId] } };
  assert.deepEqual(Object.values(causesOf({ ...scene, replicas, node2: { clones: ['10.0.0.4'] } })), [[], [], []]);
});

test('a closed port 7946 is one cause', () => {
  const closed = (host: HostFacts, other: HostFacts) => ({
    ...host,
    peers: [],
    reached: [{ address: other.node.address, tcp: '', udp: false }],
  });
  const record = { table: 'endpoint_table', key: 'a', name: 'web.2', address: '10.0.1.4', hash: 'b' };
  const records = [
    { networkId: 'shop', hostname: 'node1', records: [] },
    { networkId: 'shop', hostname: 'node2', records: [record] },
  ];
  assert.deepEqual(causesOf({ hosts: [closed(first, second), closed(second, first)], records }), {
    'node1 <-> node2: UDP 7946 does not arrive': [
      'node1 does not see node2 in the gossip',
      'node2 does not see node1 in the gossip',
      'node1 has no record of web.2 on network shop',
    ],
  });
});

test('a service that crashes explains the failures of its clients, but not its own as a client', () => {
  const replicas = { web: crashing };
  assert.deepEqual(causesOf({ replicas, ...failing('cache', 'web') }), {
    'tasks of web fail again and again': ['connections from cache to web fail'],
  });
  assert.deepEqual(Object.values(causesOf({ replicas, ...failing('web', 'cache') })), [[], []]);
});

test('a warning hides no failure', () => {
  const scene = {
    ...onSecond(withProblems(problem('its processors are overloaded', 'risk'))),
    ...failing('cache', 'web'),
  };
  const replicas = { web: { wanted: 3, running: 2, error: 'no suitable node' } };
  assert.deepEqual(Object.values(causesOf({ ...scene, replicas })), [[], [], []]);
});

test('the containers of a removed service have no findings', () => {
  const [container = assert.fail()] = second.containers;
  const gone = {
    ...container,
    name: 'gone.1.x',
    service: 'gone',
    condition: 'paused',
    firewall: ['a rule'],
    balances: [{ virtualIp: '10.0.1.2', expected: ['10.0.1.4'], actual: [] }],
    endpoints: container.endpoints.map((each) => ({ ...each, faults: ['eth0 is down'] })),
  } as const;
  const denials = [{ client: 'gone', server: 'web', port: '80/tcp', network: 'shop', count: 20, reason: '' }];
  const scene = onSecond({
    containers: [...second.containers, gone],
    strains: [{ name: gone.name, service: 'gone', pidsLimit: 8 }],
    policy: { version: '', problems: [], denials },
  });
  assert.deepEqual(causesOf(scene), {});
});

test("a container's firewall rule counts once if a trace has ended at it", () => {
  const rule = 'table ip filter, chain INPUT, handle 2';
  const common = { remedy: '', about: { services: ['db'] } };
  const warning: Finding = {
    ...common,
    kind: 'container-firewall',
    check: 'ports',
    severity: 'warn',
    subject: 'a rule',
    evidence: [rule],
  };
  const failure: Finding = { ...common, check: 'traffic', severity: 'fail', subject: 'connections fail' };
  const causeWith = (more: Partial<Finding>) => withSymptoms([warning, { ...failure, ...more }])[0]?.symptomOf;
  assert.equal(causeWith({ because: `dropped by ${rule}` }), failure.subject);
  assert.equal(causeWith({}), undefined);
  assert.equal(causeWith({ because: `dropped by ${rule}`, about: { services: ['cache'] } }), undefined);
});
