/** The facts were recorded on two lab hosts. Each test changes them as a fault would. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { ContainerFacts, HostFacts, Snapshot } from '../model/facts.ts';
import { reportOn } from './diagnose.ts';
import { type Finding, selectChecks } from './index.ts';

const recorded = JSON.parse(readFileSync(new URL('./fixtures/two-nodes.json', import.meta.url), 'utf8')) as Snapshot;

type Change<T> = (value: T) => Partial<T>;

function onFirstHost(change: Change<HostFacts>): Snapshot {
  const [first, ...others] = healthy.hosts;
  if (first === undefined) throw new Error('no hosts');
  return { ...healthy, hosts: [{ ...first, ...change(first) }, ...others] };
}

/** Changes the first container of `web`. */
function onContainer(change: Change<ContainerFacts>): Snapshot {
  return onFirstHost(({ containers }) => {
    const changed = containers.findIndex(({ service }) => service === 'web');
    return { containers: containers.map((each, index) => (index === changed ? { ...each, ...change(each) } : each)) };
  });
}

const listening = [{ address: '0.0.0.0', waiting: 0, limit: 128 }];
/** The recorded containers looked up a name in vain, and had no program behind their published port. */
const healthy: Snapshot = {
  ...recorded,
  traffic: [],
  hosts: recorded.hosts.map((host) => ({
    ...host,
    containers: host.containers.map((container) => ({
      ...container,
      unknownNames: [],
      publishes: container.publishes.map((port) => ({ ...port, listeners: listening })),
    })),
  })),
};

const shop = healthy.cluster?.networks.find(({ name }) => name === 'shop')?.id ?? '';
const record = { table: 'endpoint_table', key: 'a', name: 'web.2', address: '10.0.1.4', hash: 'b' };
const port = { protocol: 'tcp', port: 8080, publisher: 'web' };
const flow = { ports: ['5432/tcp'], attempts: 0, refusals: 0, unanswered: 0, retransmits: 0, retransmitShare: 0 };
const now = healthy.hosts[0]?.time ?? 0;
const minutesAgo = (count: number) => Array.from({ length: count }, (_, minutes) => now - 60_000 * minutes);

const faults: Readonly<Record<string, { facts: Snapshot; finding: Partial<Finding> }>> = {
  'a full table': {
    facts: onFirstHost(() => ({
      limits: [{ name: 'connection tracking table', used: 90, limit: 100, setting: 'a.b' }],
    })),
    finding: {
      check: 'host',
      subject: 'node1: connection tracking table is almost full',
      remedy: 'on node1: sysctl -w a.b=200',
    },
  },
  'connections that fail': {
    facts: {
      ...healthy,
      traffic: [
        { ...flow, client: 'cache', server: 'web', attempts: 100, unanswered: 30 },
        // Too few to say anything.
        { ...flow, client: 'web', server: 'cache', attempts: 2, refusals: 2 },
      ],
    },
    finding: {
      check: 'traffic',
      severity: 'fail',
      subject: 'connections from cache to web fail',
      affects: '30 of the last 100 connections',
      remedy: 'skein trace cache web:5432',
    },
  },
  'a wrong clock': {
    facts: onFirstHost(() => ({ clockOffsetMs: 65_000 })),
    finding: { check: 'host', subject: 'node1: its clock is ahead' },
  },
  'a certificate that was not renewed': {
    facts: onFirstHost(({ time }) => ({ certificate: { from: time - 90_000, until: time + 10_000 } })),
    finding: { check: 'host', subject: 'node1: its node certificate was not renewed' },
  },
  'a node that does not answer': {
    facts: {
      ...healthy,
      hosts: healthy.hosts.slice(0, 1),
      silent: [
        { nodeId: 'x', hostname: 'node2', address: '172.31.1.6', alive: true, answers: true, reason: 'timed out' },
      ],
    },
    finding: { check: 'control', severity: 'fail', subject: 'node2 does not answer node1', seen: 'timed out' },
  },
  'UDP 7946 blocked': {
    facts: onFirstHost(() => ({ reached: [{ address: '172.31.1.6', tcp: '', udp: false }] })),
    finding: {
      check: 'control',
      subject: 'node1 <-> node2: UDP 7946 does not arrive',
      remedy: 'open UDP 7946 between 172.31.1.5 and 172.31.1.6',
    },
  },
  'a host that answers only through another one': {
    facts: {
      ...healthy,
      hosts: healthy.hosts.map((host, index) => (index === 1 ? { ...host, relay: 'node3' } : host)),
    },
    finding: {
      check: 'control',
      severity: 'warn',
      affects: 'skein doctor and skein trace, which ask node2 through node3',
    },
  },
  'a tunnel address of the other family': {
    facts: onFirstHost(({ node, addresses }) => ({
      node: { ...node, dataPath: 'fd00::5' },
      addresses: [...addresses, 'fd00::5'],
    })),
    finding: { check: 'tunnel', cause: 'node2 joined the swarm with the data path address 172.31.1.6' },
  },
  'UDP 4789 blocked by a rule': {
    facts: onFirstHost(({ tunnels = [] }) => ({
      tunnels: tunnels.map((each) => (each.path === 'kernel' ? { ...each, arrives: false, largest: 0 } : each)),
      swarmDrops: [{ port: 'UDP 4789', rule: 'table ip filter, chain INPUT, handle 7' }],
    })),
    finding: {
      check: 'tunnel',
      subject: 'node1 <-> node2: UDP 4789 does not arrive',
      cause: 'node1 drops it: table ip filter, chain INPUT, handle 7',
    },
  },
  'ESP blocked': {
    facts: onFirstHost(({ tunnels = [] }) => ({
      tunnels: [
        ...tunnels,
        ...tunnels.map((each) => ({ ...each, path: 'kernel' as const, encrypted: true, arrives: false })),
      ],
    })),
    finding: {
      check: 'tunnel',
      subject: 'node1 <-> node2: encrypted packets do not arrive',
      cause:
        'probes in ESP packets get no answer; possible causes: a firewall or a NAT drops ESP; or the hosts have different keys',
    },
  },
  'WireGuard blocked': {
    facts: onFirstHost(({ tunnels = [] }) => ({
      wireguard: [{ address: '172.31.1.6', endpoint: '198.51.100.6', works: false }],
      tunnels: tunnels.map((each) => ({ ...each, arrives: false })),
      reached: [{ address: '172.31.1.6', tcp: 'no answer', udp: false }],
    })),
    finding: {
      check: 'tunnel',
      subject: 'node1 <-> node2: no WireGuard handshake',
      cause: 'possible causes: a firewall drops UDP 4789; or both hosts are behind NAT; or node2 or its daemon is down',
    },
  },
  'a host that does not encrypt': {
    facts: onFirstHost(() => ({ plaintextFrom: ['172.31.1.6'] })),
    finding: {
      check: 'tunnel',
      subject: 'node2 sends packets of encrypted networks to node1 without encryption',
    },
  },
  'a link with too small an MTU': {
    facts: onFirstHost(({ tunnels = [] }) => ({ tunnels: tunnels.map((each) => ({ ...each, largest: 1200 })) })),
    finding: {
      check: 'mtu',
      subject: 'node1 <-> node2: full-size packets do not arrive',
      cause: 'packets of 1450 bytes from node1 to node2 are lost; the largest that arrived had 1200 bytes',
    },
  },
  'a link with too small an MTU for WireGuard': {
    facts: onFirstHost(({ tunnels = [] }) => ({
      wireguard: [{ address: 'fd73::6', endpoint: '198.51.100.6', works: true }],
      tunnels: tunnels.map((each) => ({ ...each, address: 'fd73::6', size: 1370, largest: 1200 })),
    })),
    finding: {
      check: 'mtu',
      remedy:
        'raise the MTU between the hosts to 1500, or create network back again with --opt com.docker.network.driver.mtu=1270',
    },
  },
  'a record that did not reach a host': {
    facts: {
      ...healthy,
      records: [
        { networkId: shop, hostname: 'node1', records: [] },
        { networkId: shop, hostname: 'node2', records: [record] },
      ],
    },
    finding: { check: 'records', subject: 'node1 has no record of web.2 on network shop' },
  },
  'a task that its node does not run': {
    facts: onFirstHost(({ containers }) => ({ containers: containers.filter(({ service }) => service !== 'cache') })),
    finding: { check: 'records', remedy: 'docker service update --force cache' },
  },
  "a firewall rule in a container's namespace": {
    facts: onContainer(() => ({ firewall: ['table ip filter, chain INPUT, handle 7'] })),
    finding: { check: 'ports', severity: 'warn' },
  },
  'a member that one node does not see': {
    facts: onFirstHost(() => ({ peers: [] })),
    finding: { check: 'members', subject: 'node1 does not see node2 in the gossip' },
  },
  'a member that disappears again and again': {
    facts: onFirstHost(({ peers }) => ({ peers: peers.map((peer) => ({ ...peer, returned: minutesAgo(12) })) })),
    finding: { check: 'members', seen: 'it was lost and came back 12 times in the last hour' },
  },
  'a daemon that is blocked': {
    facts: onFirstHost(() => ({ blocks: minutesAgo(11).map((time) => ({ time, milliseconds: 3_400 })) })),
    finding: { check: 'members', seen: 'it was blocked 11 times, for up to 3.4 s' },
  },
  'a daemon that hung': {
    facts: onFirstHost(({ time }) => ({
      hang: { time, kind: 'waiting', stack: ['nfs_wait', 'statx'], file: '/hang' },
    })),
    finding: { check: 'members', cause: 'it waited in the kernel (nfs_wait, statx)' },
  },
  'a silent name server': {
    facts: onFirstHost(() => ({ nameServerError: 'no answer' })),
    finding: { check: 'names', subject: 'node1: the name server does not answer' },
  },
  'a forwarding row to the wrong host': {
    facts: onFirstHost(({ networks }) => ({
      networks: networks.map((network) =>
        network.name === 'shop'
          ? {
              ...network,
              rows: [{ table: 'forwarding', key: '10.0.1.4', expected: '172.31.1.6', actual: '172.31.1.9' }],
            }
          : network,
      ),
    })),
    finding: {
      check: 'rows',
      subject: 'node1: forwarding rows of network shop are wrong',
      affects: 'connections from node1 to web.2 (10.0.1.4)',
    },
  },
  'rows that another program deletes': {
    facts: onFirstHost(({ networks }) => ({ networks: networks.map((each) => ({ ...each, repairs: minutesAgo(4) })) })),
    finding: { check: 'rows', subject: 'node1: another program deletes forwarding rows of network back' },
  },
  'a changed MAC address': {
    facts: onContainer(({ endpoints }) => ({
      endpoints: endpoints.map((each) =>
        each.network === 'shop' ? { ...each, faults: ['eth1 has another MAC'] } : each,
      ),
    })),
    finding: { check: 'rows', cause: 'eth1 has another MAC', remedy: 'docker service update --force web' },
  },
  'a dead task behind a virtual IP': {
    facts: onContainer(() => ({
      balances: [{ virtualIp: '10.0.1.2', expected: ['10.0.1.4'], actual: ['10.0.1.99'] }],
    })),
    finding: { check: 'balancing', cause: 'they lead to 10.0.1.99; the tasks are web.2 (10.0.1.4)' },
  },
  'a published port that another program has': {
    facts: onFirstHost(() => ({ blocked: [{ ...port, reason: 'held by nginx (process 7)' }] })),
    finding: { check: 'ports', cause: 'held by nginx (process 7)' },
  },
  'a firewall rule for a published port': {
    facts: onFirstHost(() => ({ drops: [{ ...port, reason: '', rule: 'table ip filter, chain FORWARD, handle 7' }] })),
    finding: { check: 'ports', cause: 'table ip filter, chain FORWARD, handle 7; Skein did not create it' },
  },
  'firewalld without a zone for containers': {
    facts: onFirstHost(() => ({
      outwardDrops: [{ bridge: 'skein0', rule: 'table inet firewalld, chain filter_FWD_public, handle 7' }],
    })),
    finding: {
      check: 'ports',
      remedy: 'on node1: firewall-cmd --permanent --zone=trusted --change-interface=skein0 && firewall-cmd --reload',
    },
  },
  'a port that nobody listens on': {
    facts: onContainer(({ publishes }) => ({ publishes: publishes.map((each) => ({ ...each, listeners: [] })) })),
    finding: { check: 'listener', severity: 'warn', subject: 'nothing listens on port 80/tcp of web' },
  },
  'a program on loopback only': {
    facts: onContainer(({ publishes }) => ({
      publishes: publishes.map((each) => ({ ...each, listeners: [{ address: '127.0.0.1', waiting: 0, limit: 5 }] })),
    })),
    finding: { subject: 'web listens only on 127.0.0.1:80', remedy: 'make the program listen on 0.0.0.0:80' },
  },
  'a full accept queue': {
    facts: onContainer(() => ({ fullQueues: [{ port: 5432, waiting: 129 }] })),
    finding: { check: 'listener', severity: 'warn' },
  },
  'a record of a container that is gone': {
    facts: onFirstHost(({ networks }) => ({
      networks: networks.map((each) =>
        each.name === 'shop' ? { ...each, announced: { unknown: ['10.0.1.99'], missing: [] } } : each,
      ),
    })),
    finding: { check: 'records', subject: 'node1 announces 10.0.1.99 on network shop, but no container has it' },
  },
  'a container without a record': {
    facts: onFirstHost(({ networks }) => ({
      networks: networks.map((each) =>
        each.name === 'shop' ? { ...each, announced: { unknown: [], missing: ['10.0.1.99'] } } : each,
      ),
    })),
    finding: { check: 'records', subject: 'node1 does not announce 10.0.1.99 on network shop' },
  },
  'a fast path that loses packets': {
    facts: onFirstHost(({ tunnels = [] }) => ({
      tunnels: tunnels.map((each) => (each.path === 'fast path' ? { ...each, arrives: false, largest: 0 } : each)),
    })),
    finding: { check: 'tunnel', subject: 'node1 <-> node2: TCP between containers does not arrive' },
  },
  'a service on another network': {
    facts: onContainer(() => ({ unknownNames: [{ name: 'cache', count: 8 }] })),
    finding: {
      check: 'names',
      subject: 'web looks up "cache", but they share no network',
      remedy: 'docker service update --network-add back web',
    },
  },
  'a route that overlaps a network': {
    facts: onFirstHost(({ routes }) => ({ routes: [...routes, { destination: '10.0.0.0/8', device: 'vpn0' }] })),
    finding: { check: 'addresses', cause: 'the host routes 10.0.0.0/8 over vpn0' },
  },
  'a namespace without an owner': {
    facts: onFirstHost(() => ({ leftovers: ['namespace /run/skein/netns/0123456789ab'] })),
    finding: {
      check: 'leftovers',
      remedy: 'on node1: umount /run/skein/netns/0123456789ab; rm /run/skein/netns/0123456789ab',
    },
  },
};

test('a healthy cluster has no findings', () => {
  const report = reportOn([healthy]);
  assert.deepEqual(report.findings, []);
  assert.deepEqual(report.counted, { nodes: 2, services: 2, tasks: 5 });
});

for (const [fault, { facts, finding }] of Object.entries(faults)) {
  test(`the doctor finds ${fault}`, () => {
    const { findings } = reportOn([facts, facts]);
    const [first] = findings;
    assert.deepEqual({ ...first, ...finding }, first, JSON.stringify(findings, undefined, 2));
    assert.equal(new Set(findings.map(({ check }) => check)).size, 1, JSON.stringify(findings, undefined, 2));
    assert.deepEqual(reportOn([facts, healthy]).findings, [], 'a single look does not count');
  });
}

test('a node that is too busy to answer has not passed, and fails if gossip has lost it', () => {
  const busy = {
    nodeId: 'x',
    hostname: 'node3',
    address: '172.31.1.7',
    answers: true,
    reason: 'timed out',
    busy: true,
  };
  const severities = (alive: boolean) =>
    reportOn([{ ...healthy, silent: [{ ...busy, alive }] }]).findings.map(({ severity }) => severity);
  assert.deepEqual(severities(true), ['note']);
  assert.deepEqual(severities(false), ['fail', 'note']);
  assert.equal(reportOn([{ ...healthy, silent: [{ ...busy, alive: true }] }]).verdict, 'unknown');
});

test('a data path address on no link is NAT if probes arrive, and lost if none does', () => {
  const translated = onFirstHost(() => ({ addresses: ['127.0.0.1'] }));
  assert.deepEqual(reportOn([translated, translated]).findings, []);
  const hosts = translated.hosts.map(({ tunnels = [], ...host }) => ({
    ...host,
    tunnels: tunnels.map((tunnel) => ({ ...tunnel, arrives: false, largest: 0 })),
  }));
  const { findings } = reportOn([
    { ...translated, hosts },
    { ...translated, hosts },
  ]);
  const subjects = findings.map(({ subject }) => subject);
  assert.ok(subjects.includes('node1: no link has the data path address 172.31.1.5'), subjects.join('\n'));
});

test('a dockerd node is a note, and a worker only reports on its own host', () => {
  const outsider = { nodeId: '', hostname: '', address: '172.31.1.9', alive: true, answers: false, reason: '' };
  const { findings } = reportOn([{ ...healthy, silent: [outsider] }]);
  assert.deepEqual(
    findings.map(({ severity, subject }) => [severity, subject]),
    [['note', '172.31.1.9 (dockerd) was only checked from outside']],
  );
  const { cluster: _, ...onWorker } = healthy;
  assert.equal(reportOn([onWorker]).worker, true);
});

test('a ready node that the gossip does not know fails the check members, and leaves other checks of hosts unknown', () => {
  const cluster = healthy.cluster ?? assert.fail();
  const node = (n: number, ready = true) => {
    return { id: `id${n}`, hostname: `node${n}`, address: `192.0.2.${n}`, manager: false, ready, drained: !ready };
  };
  const having = (nodes: ReturnType<typeof node>[], ...dockerds: string[]): Snapshot => ({
    ...healthy,
    cluster: { ...cluster, nodes: [...cluster.nodes, ...nodes] },
    silent: dockerds.map((address) => ({ nodeId: '', hostname: '', address, alive: true, answers: false, reason: '' })),
  });
  const lines = (snapshot: Snapshot) =>
    reportOn([snapshot], ['members']).findings.map(({ severity, subject }) => `${severity} ${subject}`);
  const third = ['fail node1 does not see node3 in the gossip', 'note node3 was not checked'];
  assert.deepEqual(lines(having([node(3)])), third);
  assert.deepEqual(lines(having([node(3), node(4)], '192.0.2.4')), third);
  assert.deepEqual(lines(having([node(5), node(3), node(4)])), [
    'fail node1 does not see node3 and 2 other nodes in the gossip',
    'note node3 and 2 other nodes were not checked',
  ]);
  assert.equal(reportOn([having([node(3)])], ['rows']).verdict, 'unknown');
  assert.deepEqual(lines(having([node(3, false)])), []);
  assert.deepEqual(lines(having([node(3)], '198.51.100.3')), [], 'a dockerd gossips from another address');
});

test('a dead dockerd is a failure, because its containers may be gone, too', () => {
  const dead = { nodeId: '', hostname: '', address: '172.31.1.9', alive: false, answers: false, reason: 'gone' };
  const [finding, ...others] = reportOn([{ ...healthy, silent: [dead] }]).findings;
  assert.deepEqual([finding?.check, finding?.severity, others], ['control', 'fail', []]);
  assert.match(finding?.possible?.[1]?.remedy ?? '', /systemctl restart docker$/);
});

test('a program may open the ports of a published range on demand', () => {
  const publish = (targetPort: number) => ({ protocol: 'tcp', publishedPort: targetPort, targetPort, listeners: [] });
  const findings = (...ports: number[]): string[] =>
    reportOn([onContainer(() => ({ publishes: ports.map(publish) }))]).findings.map(({ subject }) => subject);
  assert.deepEqual(findings(21_100, 21_101, 21_102), []);
  assert.deepEqual(findings(80, 443).length, 2);
  assert.deepEqual(findings(8080, 8081).length, 2);
});

test('programs have five minutes to listen, and a container with rules of its own may forward the port', () => {
  const severities = (change: Partial<ContainerFacts>) =>
    reportOn([
      onContainer(({ publishes }) => ({ publishes: publishes.map((each) => ({ ...each, listeners: [] })), ...change })),
    ]).findings.map(({ severity }) => severity);
  assert.deepEqual(severities({ started: now - 20_000 }), []);
  assert.deepEqual(severities({ started: now - 240_000 }), ['note']);
  assert.deepEqual(severities({ started: now - 360_000 }), ['warn']);
  assert.deepEqual(severities({ started: now - 360_000, filtersPackets: true }), []);
});

test('a short name means a service of the same stack, and names do not resolve on the ingress network', () => {
  const { cluster = assert.fail() } = healthy;
  const back = cluster.networks.find(({ name }) => name === 'back')?.id ?? assert.fail();
  const ingress = cluster.networks.find(({ name }) => name === 'ingress')?.id ?? assert.fail();
  const findings = (stack: string, name: string, count: number): number => {
    const services = cluster.services.map((service) => ({
      ...service,
      ...(service.name === 'web'
        ? { stack: 'shop' }
        : { stack, name: `${stack}_cache`, aliases: ['cache'], networks: [back, ingress] }),
    }));
    const facts = onContainer(({ endpoints }) => ({
      endpoints: [...endpoints, { networkId: ingress, network: 'ingress', address: '', mac: '', faults: [] }],
      unknownNames: [{ name, count }],
    }));
    return reportOn([{ ...facts, cluster: { ...cluster, services } }]).findings.length;
  };
  assert.equal(findings('shop', 'cache', 2), 1);
  assert.equal(findings('blog', 'cache', 100), 0);
  assert.equal(findings('blog', 'blog_cache', 2), 0);
  assert.equal(findings('blog', 'blog_cache', 100), 1);
});

test("a name of another stack on a common network is missing because the client's own stack has had it", () => {
  const cluster = healthy.cluster ?? assert.fail();
  const facts = onContainer(() => ({ unknownNames: [{ name: 'db', count: 100, isOngoing: true }] }));
  const networks = facts.hosts.flatMap(({ containers }) =>
    containers.flatMap(({ endpoints }) => endpoints.map(({ networkId }) => networkId)),
  );
  const services = [...cluster.services, { id: 'b', name: 'blog_db', stack: 'blog', aliases: ['db'], networks }];
  const { findings } = reportOn([{ ...facts, cluster: { ...cluster, services } }]);
  assert.match(
    findings.flatMap(({ possible = [] }) => possible.map(({ remedy }) => remedy)).join(),
    /use the name blog_db; or .*--force/,
  );
});

test('plain VXLAN on a public address is reported unless the user has chosen it', () => {
  const cluster = healthy.cluster ?? assert.fail();
  const hosts = healthy.hosts.map((host, index) => ({
    ...host,
    node: { ...host.node, dataPath: `203.0.113.${index + 1}` },
  }));
  const count = (changes: object, isPlainByDefault: boolean) =>
    reportOn([{ ...healthy, ...changes, cluster: { ...cluster, isPlainByDefault } }]).findings.filter(({ subject }) =>
      /plaintext/.test(subject),
    ).length;
  assert.deepEqual([count({ hosts }, true), count({ hosts }, false), count({}, true)], [1, 0, 0]);
});

test('checks can be chosen, and unknown names are refused', () => {
  assert.deepEqual(selectChecks(['rows', 'names'], ['names']), ['rows']);
  assert.throws(() => selectChecks(['row'], []), /unknown check "row": use host, control, /);
});
