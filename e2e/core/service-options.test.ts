/**
 * Fields of services have the effect in a task that they have in a standalone container, and decide where and when tasks
 * run. Fields of swarms, nodes, networks, volumes, secrets and configs do what they say. The probes are in e2e/core/options.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { withField } from '../../packages/skein/src/api/testing/fields.ts';
import { callApi } from '../support/api.ts';
import { type Cluster, eventually } from '../support/cluster.ts';
import { scope } from './networks/scope.ts';
import { probes } from './options/index.ts';
import { inTurns, Observer } from './options/observe.ts';
import { groupsOf, ownProbes, type Probe, type Probes, type Story } from './options/probe.ts';
import { serviceProbes } from './options/service.ts';
import { swarmInit } from './options/swarm.ts';
import { part, runParts, startLab } from './parts.ts';

type Body = Record<string, unknown>;

interface TaskStatus {
  readonly State: string;
  readonly ContainerStatus: { readonly ContainerID: string };
}

const isManaged = (group: readonly [string, Probe][]): boolean =>
  group.some(([, { manager }]) => manager !== undefined);
const servicesAtOnce = 6;
const isStory = (probe: object): probe is Story => 'see' in probe;

/** Tasks whose container is observed run on node1. */
function bodyOf(name: string, group: readonly [string, Probe][]): Body {
  const fields = group.flatMap(([field, { value, also }]) => [[field, value] as const, ...Object.entries(also ?? {})]);
  const set = new Map<string, unknown>([['TaskTemplate.ContainerSpec.Args', ['sleep', '1000']], ...fields]);
  const task = { ContainerSpec: { Image: 'ubuntu', StopGracePeriod: 0 }, RestartPolicy: { Condition: 'none' } };
  const placement = isManaged(group) ? {} : { Placement: { Constraints: ['node.hostname==node1'] } };
  const body = { Name: name, TaskTemplate: { ...task, ...placement } };
  return [...set].reduce<Body>((whole, [path, value]) => withField(whole, path, value), body);
}

function newRoot(): { certificate: string; key: string } {
  const subject = ['-subj', '/CN=given root', '-days', '3650', '-keyout', '-', '-out', '-'];
  const curve = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];
  const pem = execFileSync('openssl', ['req', '-x509', ...curve, ...subject], { encoding: 'utf8', stdio: 'pipe' });
  const part = (kind: string): string =>
    new RegExp(`-----BEGIN ${kind}-[\\s\\S]*?END ${kind}-----\n`).exec(pem)?.[0] ?? '';
  return { certificate: part('CERTIFICATE'), key: part('PRIVATE KEY') };
}

/** Functions and variables for the scripts of probes, which run on node1. */
function preambleOf(cluster: Cluster): string {
  const { lab } = cluster;
  const enter = (host: string): string => {
    const { file, arguments: words } = lab.host(host).enter([]);
    return [file, ...words.map((word) => `'${word.replaceAll("'", "'\\''")}'`)].join(' ');
  };
  return `
    api() { curl -s --unix-socket /run/skein.sock -X $1 "http://skein/v1.51$2" -H 'Content-Type: application/json' \${3:+-d "$3"}; }
    running() { until test $(docker service ps --format '{{.CurrentState}}' $service | grep -c ^Running) -ge $1; do sleep 0.5; done; }
    node2() { ${enter('node2')} "$@"; }; node3() { ${enter('node3')} "$@"; }
    daemon2=${lab.host('node2').daemon}; data3=${lab.host('node3').paths.data}
    v=${join(lab.host('node1').paths.data, 'volumes')}/$service/_data
  `;
}

/** Runs `act` once, and then `see` until it prints what is expected. */
async function observeStory(
  observer: Observer,
  what: string,
  { act, see, prints }: Story,
  service = '',
): Promise<void> {
  const said = act ? await observer.run(act, `service=${service}`) : '';
  await observer.until(said ? `${what} (after "${said}")` : what, see, prints, `service=${service}`);
}

/** Creates a service with the fields of a group, observes them, and removes it. */
async function observeService(
  cluster: Cluster,
  observer: Observer,
  [group, members]: [string, [string, Probe][]],
): Promise<void> {
  const { socket } = cluster.lab.host('node1').paths;
  const name = `options-${group.replaceAll(/\W+/g, '-')}`;
  const created = await callApi(socket, 'POST', '/v1.51/services/create', bodyOf(name, members));
  const { ID } = created.body as { ID?: string };
  if (ID === undefined) return void observer.wrong.push(`${group}: ${JSON.stringify(created.body)}`);
  if (isManaged(members)) {
    for (const [field, { act = '', manager = '', prints }] of members)
      await observeStory(observer, field, { act, see: manager, prints }, name);
  } else {
    const settled = async (): Promise<TaskStatus | undefined> => {
      const { body } = await callApi(
        socket,
        'GET',
        `/v1.51/tasks?filters=${encodeURIComponent(`{"service":["${ID}"]}`)}`,
      );
      return (body as { Status: TaskStatus }[]).find(({ Status }) =>
        /running|failed|rejected|complete/.test(Status.State),
      )?.Status;
    };
    const status = await eventually(`the task of ${name}`, settled, 120_000);
    if (status.State === 'running')
      await observer.container(name, status.ContainerStatus.ContainerID, members, `service=${name}`);
    else observer.wrong.push(`${name}: ${JSON.stringify(status)}`);
  }
  assert.equal((await callApi(socket, 'DELETE', `/v1.51/services/${ID}`)).status, 200);
}

test('fields of services, swarms and their objects have an effect', { concurrency: true }, async (context) => {
  const daemonFlags = { node2: ['--node-generic-resource', 'SSD=3'] };
  await using cluster = await startLab('service-options', 3, { daemonFlags });
  const must = (script: string) => cluster.must('node1', ['sh', '-c', script]).trim();
  const { socket } = cluster.lab.host('node1').paths;
  const initialised = await callApi(socket, 'POST', '/v1.51/swarm/init', swarmInit(newRoot()));
  assert.equal(initialised.status, 200, JSON.stringify(initialised.body));
  const JoinToken = must('docker swarm join-token -q worker');
  for (const [host, address] of [
    ['node2', '172.31.1.6'],
    ['node3', '172.31.1.7'],
  ] as const) {
    const join = { JoinToken, RemoteAddrs: ['172.31.1.5:2377'], ListenAddr: `${address}:2377`, AdvertiseAddr: address };
    const joined = await callApi(cluster.lab.host(host).paths.socket, 'POST', '/v1.51/swarm/join', join);
    assert.equal(joined.status, 200, JSON.stringify(joined.body));
  }
  must(
    'docker node update --label-add zone=a node1; for n in 2 3; do docker node update --label-add zone=b node$n; done',
  );
  must('docker network create --driver=overlay --attachable options-net');
  const given = {
    config: must('printf data | docker config create given -'),
    secret: must('printf data | docker secret create given -'),
  };

  const services = part('services', async () => {
    const observer = new Observer(cluster, preambleOf(cluster));
    const known = serviceProbes(given);
    await observer.prepare(ownProbes(known));
    // The last groups wait longest.
    await inTurns([...groupsOf(known)].reverse(), servicesAtOnce, (group) => observeService(cluster, observer, group));
    assert.deepEqual(observer.wrong, [], observer.wrong.join('\n'));
  });

  const swarms = part('swarms, nodes, volumes, secrets and configs', async ({ alone }) => {
    await alone();
    // node3 leaves and joins again, so its first entry stays down.
    cluster.skipFinalChecks('nodes');
    const observer = new Observer(cluster, preambleOf(cluster));
    // Those of one request one after the other, as later ones use what earlier ones made.
    const observe = async ([request, known]: [string, Probes<object>]): Promise<void> => {
      for (const [field, story] of ownProbes(known))
        if (isStory(story)) await observeStory(observer, `${request}, ${field}`, story);
    };
    await Promise.all(Object.entries(probes).map(observe));
    must('docker service rm $(docker service ls -q)');
    assert.deepEqual(observer.wrong, [], observer.wrong.join('\n'));
  });

  await runParts(context, cluster, [scope, services, swarms]);
});
