/** The checks of symptoms, on facts that were recorded on two lab hosts. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { ClusterFacts, HostFacts, ScopedPortFacts, Snapshot, TrafficFacts } from '../model/facts.ts';
import { symptomChecks } from '../model/findings.ts';
import { reportOn } from './diagnose.ts';

const recorded = JSON.parse(readFileSync(new URL('./fixtures/two-nodes.json', import.meta.url), 'utf8')) as Snapshot;
const healthy: Snapshot = { ...recorded, traffic: [] };
const { cluster = assert.fail() } = healthy;
const [first = assert.fail(), second = assert.fail()] = healthy.hosts;

/** @returns the verdict, and then the findings. */
function said(...changes: readonly Partial<Snapshot>[]): string[] {
  const { verdict, findings } = reportOn(
    changes.map((change) => ({ ...healthy, ...change })),
    symptomChecks,
  );
  return [verdict, ...findings.map(({ subject }) => subject)];
}
const onSecond = (change: Partial<HostFacts>): Partial<Snapshot> => ({ hosts: [first, { ...second, ...change }] });
const withNode = (change: Partial<ClusterFacts['nodes'][number]>): Partial<Snapshot> => {
  const node = { id: 'x', hostname: 'node3', address: '172.31.1.7', manager: false, ready: false, ...change };
  return { cluster: { ...cluster, autolock: true, nodes: [...cluster.nodes, node] } };
};
const withWeb = (change: Partial<ClusterFacts['services'][number]>): Partial<Snapshot> => ({
  cluster: {
    ...cluster,
    services: cluster.services.map((each) => (each.name === 'web' ? { ...each, ...change } : each)),
  },
});
const none = { attempts: 0, refusals: 0, unanswered: 0, retransmits: 0 };
const flow = (minute: Partial<TrafficFacts>, recent: Partial<typeof none>): Partial<Snapshot> => ({
  traffic: [
    {
      client: 'cache',
      server: 'web',
      ports: [],
      ...none,
      retransmitShare: 0,
      ...minute,
      recent: { ...none, ...recent },
    },
  ],
});
const failing = ['fail', 'connections from cache to web fail'];

test('connections fail while the failures go on, however many have succeeded before', () => {
  assert.deepEqual(
    said(flow({ attempts: 900, unanswered: 9, accepts: 891 }, { attempts: 100, unanswered: 9 })),
    failing,
  );
  assert.deepEqual(said(flow({ attempts: 4, unanswered: 4, accepts: 0 }, { attempts: 1, unanswered: 1 })), failing);
  assert.deepEqual(said(flow({ attempts: 60, unanswered: 6, accepts: 54 }, { attempts: 10, unanswered: 1 })), failing);
  // The client has waited for its server, and then connected.
  assert.deepEqual(said(flow({ attempts: 21, refusals: 20, accepts: 1 }, {})), ['pass']);
});

test('clients outside that get no answer count only if all nodes have counted', () => {
  const ignored = { client: 'outside', attempts: 30 };
  assert.deepEqual(said(flow({ ...ignored, accepts: 0 }, { attempts: 5 })), [
    'fail',
    'connections from outside to web fail',
  ]);
  assert.deepEqual(said(flow(ignored, { attempts: 5 })), ['pass']);
  assert.deepEqual(said(flow({ ...ignored, server: 'outside', accepts: 0 }, { attempts: 5 })), ['pass']);
});

test('new tasks may refuse some connections, but not most of them, and may not ignore them', () => {
  const changing = withWeb({
    replicas: { wanted: 3, running: 3, starting: 0, crashes: 0, error: '', hasNewTasks: true },
  });
  const counted = (failures: Partial<typeof none>) =>
    flow({ attempts: 100, ...failures }, { attempts: 100, ...failures });
  assert.deepEqual(said({ ...changing, ...counted({ refusals: 30 }) }), [
    'pass',
    'web refuses connections while its new tasks start',
  ]);
  assert.deepEqual(said(counted({ refusals: 30 })), failing);
  assert.deepEqual(said({ ...changing, ...counted({ refusals: 90 }) }), failing);
  assert.deepEqual(said({ ...changing, ...counted({ unanswered: 10 }) }), failing);
  assert.deepEqual(said({ ...withWeb({ skipped: ['traffic'] }), ...counted({ unanswered: 10 }) }), ['pass']);
});

test('an old release is certain only if the node says so, since it may have been upgraded while it was down', () => {
  const down = withNode({ outdated: '0.4.0' });
  const [finding] = reportOn([{ ...healthy, ...down }], symptomChecks).findings;
  assert.equal(finding?.subject, 'node3 is down');
  assert.match(finding?.possible?.[0]?.cause ?? '', /still runs Skein 0\.4\.0/);
  const peer = { nodeId: 'x', hostname: 'node3', address: '172.31.1.7', alive: true, answers: true };
  assert.deepEqual(said({ ...down, silent: [{ ...peer, reason: 'it runs Skein 0.4.0', outdated: '0.4.0' }] }), [
    'fail',
    'node3 runs Skein 0.4.0, and the swarm refuses it',
    'node3 was not checked',
  ]);
});

test('nodes that are down, and managers that are unreachable or locked, fail', () => {
  assert.deepEqual(said(withNode({})), ['fail', 'node3 is down']);
  assert.deepEqual(said(withNode({ drained: true })), ['pass', 'node3 is drained and down']);
  assert.deepEqual(said(withNode({ hostname: 'node2' })), ['warn', 'node2 is listed twice, once as down']);
  assert.deepEqual(said(withNode({ manager: true, ready: true, reachable: false })), [
    'fail',
    'manager node3 is unreachable',
  ]);
  const locked = { ...onSecond({ swarm: { state: 'locked', error: '', managers: [] } }), cluster: undefined };
  assert.deepEqual(said(locked), ['fail', 'node2 is locked']);
});

test('a clone is named with both addresses', () => {
  const cloned = withNode({ ready: true, address: '10.0.0.3', clones: ['10.0.0.4'] });
  assert.deepEqual(said(cloned).slice(0, 2), ['fail', 'the host at 10.0.0.4 is a clone of node3 at 10.0.0.3']);
});

test('a clone that has joined again with an ID of its own is none any more', () => {
  const cloned = withNode({ ready: true, address: '10.0.0.3', clones: [second.node.address] });
  assert.doesNotMatch(said(cloned).join(), /clone/);
});

const running = { state: 'running', hasLeader: true, size: 10, used: 5, quota: 100, alarms: [] } as const;
const active = { state: 'active', error: '', managers: [] };
/** Both hosts are managers, and node1 asks. */
function managers(own: Partial<HostFacts>, other: Partial<HostFacts> | undefined, ready = true): Snapshot {
  const manager = (host: HostFacts, change: Partial<HostFacts>) => ({
    ...host,
    node: { ...host.node, manager: true },
    etcd: running,
    ...change,
  });
  const nodes = cluster.nodes.map((node) => ({ ...node, manager: true, ready: ready || node.id === first.node.id }));
  return {
    ...healthy,
    cluster: { ...cluster, nodes },
    hosts: [manager(first, own), ...(other ? [manager(second, other)] : [])],
  };
}
const attempt = (error: string): Partial<HostFacts> => ({
  swarm: { ...active, managers: [{ nodeId: second.node.id, address: second.node.address, port: 2377, error }] },
  reached: [{ address: second.node.address, tcp: '', udp: true }],
});
const told = (snapshot: Snapshot): string =>
  reportOn([snapshot], ['nodes'])
    .findings.map(({ severity, subject, cause, remedy }) => `${severity} ${subject}: ${cause} → ${remedy}`)
    .join('\n');

test('a leader that is late is unknown, and a lost quorum needs evidence', () => {
  const late = (snapshot: Snapshot): Snapshot => ({ ...snapshot, noLeader: 'late' });
  for (const etcd of [running, { state: 'unknown' } as const])
    assert.equal(said(late(managers({ etcd }, {})))[0], 'unknown');
  assert.match(
    told(late(managers({ etcd: { ...running, hasLeader: false } }, {}))),
    /^fail node1 finds no leader.* has no leader/,
  );
  const refused = told(late(managers(attempt('connect ECONNREFUSED'), undefined)));
  assert.match(refused, /^fail node1 finds no leader.*node2 refuses connections.* do not run; or node1 is cut off/);
});

test('the advice to open a port needs evidence that it is blocked', () => {
  const full = { swarm: { ...active, error: 'the disk is full' } };
  assert.match(told(managers(attempt(''), full, false)), /reports: the disk is full → on node2: journalctl/);
  assert.match(told(managers(attempt(''), {}, false)), /the managers' port is open.* → on node2: journalctl/);
  assert.doesNotMatch(told(managers(attempt('connect ECONNREFUSED'), {}, false)), /open TCP/);
  assert.match(
    told(managers(attempt('no answer'), {}, false)),
    /reaches TCP 7946 of node2, but not TCP 2377.* → open TCP 2377/,
  );
});

test('an etcd that is down or full is named, and a slow one is not', () => {
  const of = (etcd: NonNullable<HostFacts['etcd']>): string => told(managers({}, { etcd }));
  assert.equal(of({ state: 'unknown' }), '');
  assert.match(of({ state: 'missing' }), /^fail the etcd of manager node2 is down: .* no program etcd/);
  assert.match(of({ state: 'hanging', pid: 7, processState: 'T' }), /→ on node2: kill -CONT 7$/);
  assert.match(of({ ...running, size: 90 }), /^warn etcd is near its quota/);
  assert.match(of({ ...running, alarms: ['NOSPACE'] }), /^fail etcd has reached its quota/);
});

test('a stall that has ended is no finding', () => {
  const found = (endedMs: number): number => {
    const blocks = Array.from({ length: 15 }, (_, index) => ({
      time: second.time - endedMs - index * 5_000,
      milliseconds: 3_000,
    }));
    return reportOn([{ ...healthy, ...onSecond({ blocks }) }], ['members']).findings.length;
  };
  assert.deepEqual([found(30_000), found(90_000)], [1, 0]);
});

test('the only manager is told to take its new address, and not to leave', () => {
  const swarm = { ...active, error: 'run "skein swarm readdress --advertise-addr NEW_ADDRESS"' };
  const moved = {
    ...first,
    swarm,
    addresses: ['172.31.1.55'],
    routes: [{ destination: '172.31.1.0/24', device: 'eth0' }],
  };
  assert.deepEqual(
    reportOn([{ ...healthy, hosts: [moved, second] }], ['control']).findings.map(({ remedy }) => remedy),
    [
      'on node1: skein swarm readdress --advertise-addr 172.31.1.55; then on each worker: skein swarm readdress --manager-addr 172.31.1.55',
    ],
  );
});

test('standalone containers that keep restarting fail', () => {
  const failed = onSecond({ failing: [{ name: 'db', restarts: 7, unhealthy: false }] });
  assert.deepEqual(said(failed), ['fail', 'container db on node2 restarts again and again']);
});

test('a check that could not run has not passed, even if it could at the first look', () => {
  const uncounted = [{ node: 'node2', reason: 'it runs with --flows=off' }];
  assert.deepEqual(said({}, { uncounted }), ['unknown', 'connections were not checked on node2']);
  assert.deepEqual(said({ uncounted }, {}), ['pass']);
  assert.equal(reportOn([recorded], ['traffic']).verdict, 'unknown');
  assert.equal(reportOn([{ ...healthy, cluster: undefined }], ['services']).verdict, 'unknown');
});

test('a finding that begins after the first look is confirmed by a third one', () => {
  assert.deepEqual(said({}, withNode({})), ['pass']);
  assert.deepEqual(said({}, withNode({}), withNode({})), ['fail', 'node3 is down']);
});

test('a symptom that changes between the looks still counts', () => {
  assert.deepEqual(said(withNode({}), withNode({ hostname: 'node4' })), ['fail', 'node4 is down']);
});

test('lookups in vain fail while the service has no task, but not once its first one runs', () => {
  const unknownNames = [{ name: 'web', count: 9, isOngoing: true }];
  const containers = second.containers.map((each) => (each.service === 'cache' ? { ...each, unknownNames } : each));
  const withTasks = (count: number): string[] => {
    const replicas = { wanted: count, running: count, starting: 0, crashes: 0, error: '', hasNewTasks: count > 0 };
    return said({ ...onSecond({ containers }), ...withWeb({ replicas }) });
  };
  assert.deepEqual(withTasks(0), ['fail', 'cache keeps looking up "web" in vain']);
  assert.deepEqual(withTasks(1), ['pass']);
});

test('denials replace the failures that they explain, and only frequent ones are reported', () => {
  const denied = (count: number, port = '80/tcp') => {
    const denials = [{ client: 'cache', server: 'web', port, network: 'back', count, reason: '' }];
    const counts = { attempts: 5, unanswered: 5 };
    return said({
      ...flow({ ...counts, ports: ['80/tcp'] }, counts),
      ...onSecond({ policy: { version: '', problems: [], denials } }),
    });
  };
  assert.deepEqual(denied(9), ['pass']);
  assert.deepEqual(denied(10), ['warn', 'policy denies connections from cache to web (80/tcp)']);
  assert.deepEqual(denied(9, '81/tcp'), failing);
});

test('rules that are old or not in force are problems, and unknown names are notes', () => {
  const found = (version: string, problems: string[]) => {
    const wanted = { ...cluster, policy: { version: 'new', warnings: ['a name of no service'] } };
    const snapshot = { ...healthy, cluster: wanted, ...onSecond({ policy: { version, problems, denials: [] } }) };
    return reportOn([snapshot], ['rows', 'names']).findings.map(({ severity, subject }) => `${severity} ${subject}`);
  };
  assert.deepEqual(found('new', []), ['note a name of no service']);
  assert.deepEqual(found('old', ['a port has no program']).slice(0, 2), [
    `fail policy rules are not in force on ${second.node.hostname}`,
    `warn ${second.node.hostname} enforces an old version of the policy rules`,
  ]);
});

test('a published port whose scope matches no node is a warning, unless a node that might match is silent', () => {
  const causes = (scope: Partial<ScopedPortFacts>): unknown[] => {
    const scopedPorts = [{ port: '443/tcp', addresses: [], constraints: [], nodeIds: [first.node.id], ...scope }];
    const { findings } = reportOn([{ ...healthy, ...withWeb({ scopedPorts }) }], ['ports']);
    return findings.map(({ severity, subject, cause }) => `${severity} ${subject}: ${cause}`);
  };
  const closed = 'warn web: published port 443/tcp is open on no node: no node';
  const addresses = [`${second.node.address}/32`];
  assert.deepEqual(causes({ constraints: ['node.role==x'], nodeIds: [] }), [`${closed} satisfies node.role==x`]);
  assert.deepEqual(causes({ addresses }), [`${closed} has an address in ${addresses}`]);
  assert.deepEqual(causes({}), []);
  for (const other of [second.node.id, 'silent'])
    assert.deepEqual(causes({ addresses, nodeIds: [first.node.id, other] }), []);
});

test('a finding of a host that has missed the first look is not dropped in silence', () => {
  const faulty = { ...healthy, ...onSecond({ nameServerError: 'no answer' }) };
  const subjects = (...looks: Snapshot[]) => reportOn(looks, ['names']).findings.map(({ subject }) => subject);
  assert.deepEqual(subjects({ ...healthy, hosts: [first] }, faulty), [
    'not confirmed: node2: the name server does not answer',
  ]);
  assert.deepEqual(subjects(healthy, faulty), []);
});

test("a name that leads to another stack's service is found, and one that nobody shares a network with is not", () => {
  const service = (name: string, ...networks: string[]) => {
    const [stack, alias = ''] = name.split('_');
    const names = networks.map((networkId) => ({ networkId, names: [name, alias] }));
    return { id: name, name, stack, aliases: [alias], networks, names, isOnDockerd: true };
  };
  const subjects = (...services: ReturnType<typeof service>[]) =>
    reportOn([{ ...healthy, cluster: { ...cluster, services } }], ['names']).findings.map(({ subject }) => subject);
  const [app, stranger] = [service('shop_app', 'shared', 'shop'), service('blog_db', 'shared')];
  assert.deepEqual(subjects(app, service('shop_db', 'shop'), stranger), ['"db" leads to blog_db, not to shop_db']);
  assert.deepEqual(subjects({ ...app, isOnDockerd: false }, service('shop_db', 'shop'), stranger), []);
  assert.deepEqual(subjects(app, service('shop_db', 'shared'), stranger), [
    '"db" leads to blog_db, and also to shop_db',
  ]);
  assert.deepEqual(
    subjects(app, service('shop_db', 'shop'), service('blog_app', 'shared', 'blog'), service('blog_db', 'blog')),
    [],
  );
});

test('an address without an owner, and large packets that are lost outside, are named as causes', () => {
  const cause = (change: Partial<Snapshot>) =>
    reportOn([{ ...healthy, ...change }], ['traffic']).findings[0]?.cause ?? '';
  const silent = { attempts: 9, unanswered: 9 };
  assert.match(
    cause(flow({ server: '10.0.1.99', ...silent }, silent)),
    /no service or container has the address 10.0.1.99/,
  );
  assert.match(cause(flow({ addresses: ['10.0.1.98'], ...silent }, silent)), /has the address 10.0.1.98/);
  const lossy = {
    server: 'outside',
    addresses: ['192.0.2.9'],
    attempts: 20,
    accepts: 20,
    retransmits: 90,
    retransmitShare: 0.2,
  };
  assert.match(cause(flow(lossy, { retransmits: 9 })), /192.0.2.9 open at once.* MTU/);
  assert.match(cause(flow({ ...lossy, unanswered: 1 }, { retransmits: 9 })), /^possible causes: a link on the way/);
});

test('a wait for a task is a note while it lasts, and hides no loss', () => {
  const waiting = onSecond({ vacancies: [{ key: '10.0.1.2', service: 'web', leftMs: 9_000 }] });
  const [counted = assert.fail()] = flow({}, {}).traffic ?? [];
  const waited = { traffic: [{ ...counted, recent: { ...none, waits: 5 } }] };
  assert.deepEqual(said({ ...waiting, ...waited }), ['pass', 'cache waits for a task of web']);
  assert.deepEqual(said(waited), ['pass']);
  const ignored = flow({ client: 'outside', attempts: 30, accepts: 0 }, { attempts: 5 });
  assert.deepEqual(said({ ...waiting, ...ignored }), ['pass', 'outside waits for a task of web']);
  const lost = { attempts: 9, unanswered: 9 };
  assert.deepEqual(said({ ...waiting, ...flow(lost, lost) }), failing);
});

test('a worker names a service without tasks that its containers keep asking for', () => {
  const host = { ...second, containers: [], vacancies: [{ key: '10.0.1.2', service: 'web', leftMs: 0 }] };
  const { cluster: _, ...onWorker } = { ...healthy, hosts: [host] };
  const refused = flow({ attempts: 9, otherErrors: 9, accepts: 0 }, {});
  const { findings } = reportOn([{ ...onWorker, ...refused }], ['traffic']);
  assert.deepEqual(
    findings.map(({ cause }) => cause),
    ['no task of web runs'],
  );
});
