/** Which experiments the doctor plans, and what it concludes from them. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { ConnectionFacts, Experiment, FailedConnections } from '../model/connection-facts.ts';
import type { ContainerFacts, HostFacts, Snapshot, TrafficFacts } from '../model/facts.ts';
import { reportOn } from './diagnose.ts';
import { plannedExperiments } from './experiments.ts';

const recorded = JSON.parse(readFileSync(new URL('./fixtures/two-nodes.json', import.meta.url), 'utf8')) as Snapshot;
const containers = recorded.hosts.flatMap((host) => host.containers);
const client = containers.find(({ service }) => service === 'cache') ?? assert.fail();
const web = containers.find(({ service }) => service === 'web') ?? assert.fail();
const [outside, vacant] = ['198.51.100.7', '10.0.1.99'];

const endsAt = (address: string, port = 5432) => ({ name: client.name, service: 'cache', address, port });
const failedAt = (address: string, change: Partial<FailedConnections> = {}): FailedConnections => ({
  ...endsAt(address),
  ...{ connected: 0, refused: 0, unreachable: 0, unanswered: 9, portless: 0 },
  ...{ quietMs: 0, isRecovered: false, isDenied: false, ...change },
});
const flowTo = (server: string, change: Partial<TrafficFacts> = {}): TrafficFacts => ({
  ...{ client: 'cache', server, ports: ['5432/tcp'], attempts: 9, refusals: 0, unanswered: 9 },
  ...{ retransmits: 0, retransmitShare: 0, ...change },
});
const refusedAt = (port: number) => ({ ports: [`${port}/tcp`], refusals: 9, unanswered: 0 });

interface Scene extends Pick<Snapshot, 'traffic' | 'experiments'>, Pick<HostFacts, 'settings'> {
  readonly connections?: Partial<ConnectionFacts>;
  readonly server?: Partial<ContainerFacts>;
  readonly own?: Partial<ContainerFacts>;
}

function findingsOn({ connections, server, own, settings, traffic = [], experiments = [] }: Scene) {
  // The client and the server share the server's networks.
  const changed = (each: ContainerFacts) => ({
    ...each,
    ...{ unknownNames: [], started: 0 },
    ...(each.service === 'web'
      ? server
      : { endpoints: web.endpoints.map((end) => ({ ...end, address: '10.0.1.77' })), ...own }),
  });
  const hosts = recorded.hosts.map((host) => ({
    ...host,
    containers: host.containers.map(changed),
    ...(host.containers.includes(client) && {
      connections: { skipped: [], unrouted: [], failed: [], ...connections },
      ...(settings && { settings }),
    }),
  }));
  return reportOn([{ ...recorded, hosts, traffic, experiments }], ['traffic']).findings;
}

const only = (scene: Scene) => {
  const findings = findingsOn(scene);
  assert.equal(findings.length, 1, JSON.stringify(findings));
  return findings[0] ?? assert.fail();
};
const planned = (scene: Scene) => [...plannedExperiments(findingsOn(scene)).values()].flat();

test('without an experiment, a connection to the outside has only possible causes', () => {
  const scene = { connections: { failed: [failedAt(outside)] }, traffic: [flowTo('outside')] };
  const { because, possible, severity } = only(scene);
  assert.deepEqual([because, possible?.length, severity], [undefined, 2, 'warn']);
  assert.deepEqual(planned(scene), [endsAt(outside)]);
});

test('the cause that an experiment proves is the cause of the finding', () => {
  const cause = { hops: [], tested: ['a test'], because: 'a rule', fix: 'a command' };
  const experiments: Experiment[] = [{ ...endsAt(outside), problem: 'no reply', cause }];
  const { seen, tested, because, remedy, severity } = only({
    connections: { failed: [failedAt(outside)] },
    experiments,
  });
  assert.deepEqual(
    [seen, tested, because, remedy, severity],
    ['they get no answer', ['a test'], 'a rule', 'a command', 'fail'],
  );
});

test('a finding ends early if the experiment works, and the client has not failed for a while', () => {
  const after = (quietMs: number) =>
    findingsOn({
      connections: { failed: [failedAt(outside, { quietMs })] },
      experiments: [{ ...endsAt(outside), problem: '' }],
    });
  assert.deepEqual(after(10_000), []);
  assert.match(after(0)[0]?.cause ?? '', /has just ended.* limits the rate/);
});

test('no experiment probes a server that policy denies, or one of a client that is left out', () => {
  assert.deepEqual(planned({ connections: { failed: [failedAt(outside, { isDenied: true })] } }), []);
  assert.deepEqual(planned({ connections: { failed: [failedAt(outside)], skipped: ['cache'] } }), []);
  const scan = Array.from({ length: 60 }, (_, port) => failedAt(outside, { port }));
  assert.equal(planned({ connections: { failed: scan } }).length, 4);
});

test('an address is called old only if its former name leads elsewhere', () => {
  const scene = { connections: { onOverlay: [failedAt(vacant)] }, traffic: [flowTo('web', { addresses: [vacant] })] };
  assert.equal(only(scene).because, undefined);
  assert.deepEqual(planned(scene), [{ ...endsAt(vacant), formerName: 'web' }]);
  const experiments = [{ ...endsAt(vacant), problem: 'no reply', lookup: { name: 'web', addresses: ['10.0.1.2'] } }];
  assert.match(only({ ...scene, experiments }).because ?? '', /^cache still uses the old address of web/);
});

test('a published port is no port of the program for clients inside', () => {
  const publishes = [{ protocol: 'tcp', publishedPort: 8114, targetPort: 5432, listeners: [] }];
  const server = { publishes, listening: [{ address: '0.0.0.0', port: 5432 }] };
  assert.equal(
    only({ server, traffic: [flowTo('web', refusedAt(8114))] }).remedy,
    'let the client connect to web:5432',
  );
});

test('a program that listens at its address on another network refuses the client', () => {
  const server = { listening: [{ address: '10.0.9.3', port: 3000 }] };
  assert.match(
    only({ server, traffic: [flowTo('web', refusedAt(3000))] }).because ?? '',
    /listens only on 10.0.9.3:3000$/,
  );
});

test('the failures of a removed service end with it, unless a client still asks for it', () => {
  assert.deepEqual(
    findingsOn({ traffic: [flowTo('web', { client: 'gone' }), flowTo('gone', { addresses: [vacant] })] }),
    [],
  );
  const asked = only({
    connections: { onOverlay: [failedAt(vacant)] },
    traffic: [flowTo('gone', { addresses: [vacant] })],
  });
  assert.equal(asked.because, 'gone had it, and was removed');
});

test('a few bytes that hang do not blame the MTU', () => {
  const first = (leastBytes: number) =>
    only({ connections: { stalled: [{ ...endsAt(outside), count: 1, leastBytes }] } }).possible?.[0]?.cause ?? '';
  assert.match(first(7), /forgets idle connections/);
  assert.match(first(50_000), /MTU/);
});

test('a closed port of localhost is a finding only if somebody nearby has it open', () => {
  const connections = { toItself: [{ ...failedAt('127.0.0.1', { refused: 9 }), isOnHost: false }] };
  const listening = [{ address: '0.0.0.0', port: 5432 }];
  assert.deepEqual(findingsOn({ connections, own: { listening: [] } }), []);
  assert.deepEqual(findingsOn({ connections, own: { listening }, server: { listening } }), []);
  const { possible } = only({ connections, own: { listening: [] }, server: { listening } });
  assert.equal(possible?.[0]?.remedy, 'let cache connect to web:5432');
});

test('a proxy for neighbours is a note, until no_proxy names them', () => {
  const withExceptions = (...exceptions: string[]) =>
    findingsOn({
      server: { listening: [{ address: '0.0.0.0', port: 80 }] },
      settings: { stranded: [], proxied: [{ name: client.name, service: 'cache', exceptions }] },
    }).map(({ severity }) => severity);
  assert.deepEqual([withExceptions('localhost'), withExceptions('web'), withExceptions('*')], [['note'], [], []]);
});

test('the address of a task that has ended does not explain later failures', () => {
  const present = web.endpoints.find(({ network }) => network !== 'ingress')?.address ?? '';
  const onOverlay = [failedAt(vacant, { quietMs: 30_000 }), failedAt(present)];
  const { subject } = only({ connections: { onOverlay }, traffic: [flowTo('web', { addresses: [vacant] })] });
  assert.equal(subject, 'connections from cache to web fail');
});

test('reversed ports and a wrong protocol are named for clients outside', () => {
  const from = (publication: object, listening: ContainerFacts['listening'] = []) => {
    const publishes = [{ protocol: 'tcp', publishedPort: 80, targetPort: 80, listeners: [], ...publication }];
    return only({
      server: { publishes, listening },
      traffic: [flowTo('web', { ...refusedAt(80), client: 'outside' })],
    });
  };
  const reversed = from({ targetPort: 8080 }, [{ address: '0.0.0.0', port: 80 }]);
  assert.match(reversed.remedy, /--publish-rm 8080\/tcp --publish-add 8080:80 web$/);
  assert.match(from({ hasOtherProtocol: true }).remedy, /--publish-add 80:80\/udp web$/);
});

test("the short name of another stack's service is a possible meaning of an unknown name", () => {
  const stranger = { id: 'x', name: 'data_db', aliases: ['db'], stack: 'data', networks: [] };
  const cluster = recorded.cluster && { ...recorded.cluster, services: [...recorded.cluster.services, stranger] };
  const unknownNames = [{ name: 'db', count: 9, isOngoing: true }];
  const hosts = recorded.hosts.map((host) => ({
    ...host,
    containers: host.containers.map((each) => ({ ...each, unknownNames })),
  }));
  const [finding] = reportOn([{ ...recorded, cluster, hosts, traffic: [] }], ['traffic']).findings;
  assert.match(finding?.possible?.[0]?.cause ?? '', /^it means data_db/);
});

test('a silent node that the managers hear from another address may advertise the wrong one', () => {
  const [own = assert.fail(), { node } = assert.fail()] = recorded.hosts;
  const silent = {
    nodeId: node.id,
    hostname: node.hostname,
    address: '192.168.0.7',
    alive: true,
    answers: true,
    reason: 'timed out',
  };
  const [finding] = reportOn([{ ...recorded, hosts: [own], silent: [silent] }], ['control']).findings;
  assert.equal(finding?.possible?.[0]?.remedy, `on node2: skein swarm readdress --advertise-addr ${node.address}`);
});

test('one firewall rule is one cause', () => {
  const rule = 'policy drop of table inet filter, chain forward';
  const drops = [80, 443].map((port) => ({ protocol: 'tcp', port, publisher: 'web', reason: '', rule }));
  const hosts = recorded.hosts.map((host) => ({ ...host, drops, outwardDrops: [{ bridge: 'docker_gwbridge', rule }] }));
  const { findings } = reportOn([{ ...recorded, hosts }], ['ports']);
  assert.deepEqual([findings.length, findings.filter(({ symptomOf }) => !symptomOf).length], [6, 2]);
});

test('two containers with one address are found, on two hosts and on one bridge', () => {
  const kinds = (change: object) => {
    const hosts = recorded.hosts.map((host) => ({
      ...host,
      containers: host.containers.map((each) => ({
        ...each,
        endpoints: web.endpoints.slice(0, 1).map((end) => ({ ...end, ...change })),
      })),
    }));
    return new Set(reportOn([{ ...recorded, hosts }], ['addresses']).findings.map(({ kind }) => kind));
  };
  assert.deepEqual(
    [kinds({ driver: 'ipvlan' }), kinds({})],
    [new Set(['direct-address-twice']), new Set(['mac-twice'])],
  );
});

test('services that wait for each other to become healthy are one cause', () => {
  const traffic = [flowTo('web'), flowTo('cache', { client: 'web' })];
  const findings = findingsOn({ server: { takesTraffic: false }, own: { takesTraffic: false }, traffic });
  assert.deepEqual(
    findings.flatMap(({ because, symptomOf }) => (symptomOf ? [] : because?.split(',')[0])),
    ['cache and web connect to each other'],
  );
});
