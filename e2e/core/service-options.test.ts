/**
 * Fields of services have the effect in a task that they have in a standalone container, and decide where and when tasks
 * run. Fields of swarms, nodes, networks, volumes, secrets and configs do what they say. The probes are in e2e/core/options.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { withField } from '../../packages/skein/src/api/compatibility/body.ts';
import { callApi } from '../support/api.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { probes } from './options/index.ts';
import { groupsOf, isMatch, ownProbes, type Probe, type Probes, type Story } from './options/probe.ts';
import { serviceProbes } from './options/service.ts';
import { swarmInit } from './options/swarm.ts';

type Body = Record<string, unknown>;

/** Time for a script, and until a command prints what is expected. */
const scriptTimeoutMs = 60_000;
const scriptsAtOnce = 4;
const isStory = (probe: object): probe is Story => 'see' in probe;

/** Tasks whose container is observed run on node1. */
function bodyOf(name: string, group: readonly [string, Probe][]): Body {
  const isManaged = group.some(([, { manager }]) => manager !== undefined);
  const fields = group.flatMap(([field, { value, also }]) => [[field, value] as const, ...Object.entries(also ?? {})]);
  const set = new Map<string, unknown>([['TaskTemplate.ContainerSpec.Args', ['sleep', '1000']], ...fields]);
  const task = { ContainerSpec: { Image: 'ubuntu' }, RestartPolicy: { Condition: 'none' } };
  const placement = isManaged ? {} : { Placement: { Constraints: ['node.hostname==node1'] } };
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

/** Runs scripts on node1, a few at a time. @returns for each what differs from its expectation. */
class Scripts {
  readonly #cluster: Cluster;
  readonly #preamble: string;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#preamble = preambleOf(cluster);
  }

  async run(script: string, service = ''): Promise<string> {
    const command = ['sh', '-c', `service=${service}; ${this.#preamble}\n${script}`];
    const { finished } = this.#cluster.start('node1', ['timeout', `${scriptTimeoutMs / 1000}`, ...command]);
    const { stdout, stderr, exitCode } = await finished;
    return stdout.trim() + (exitCode === 124 ? ' timed out' : '') + (stdout === '' ? stderr : '');
  }

  async observe({ act = '', see, prints }: Story, service = ''): Promise<string | undefined> {
    const said = act === '' ? '' : await this.run(act, service);
    let seen = '';
    for (const end = Date.now() + scriptTimeoutMs; Date.now() < end; await sleep(500)) {
      seen = await this.run(see, service);
      if (isMatch(seen, prints)) return undefined;
    }
    return `expected ${prints}, but saw ${seen}; before: ${said}`;
  }

  async observeAll(
    stories: readonly { what: string; story: Story; service?: string }[],
    wrong: string[],
  ): Promise<void> {
    const waiting = [...stories];
    const work = async (): Promise<void> => {
      for (let next = waiting.shift(); next; next = waiting.shift()) {
        const difference = await this.observe(next.story, next.service);
        if (difference !== undefined) wrong.push(`${next.what}: ${difference}`);
      }
    };
    await Promise.all(Array.from({ length: scriptsAtOnce }, work));
  }
}

test('fields of services, swarms and their objects have an effect', async (context) => {
  const daemonFlags = { node2: ['--node-generic-resource', 'SSD=3'] };
  await using cluster = await Cluster.start('service-options', 3, { daemonFlags });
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
  const scripts = new Scripts(cluster);

  await context.test('services', async () => {
    const given = {
      config: must('printf data | docker config create given -'),
      secret: must('printf data | docker secret create given -'),
    };
    const wrong: string[] = [];
    const created: { name: string; members: [string, Probe][] }[] = [];
    // All tasks start together, which takes half the time.
    for (const [group, members] of groupsOf(serviceProbes(given))) {
      for (const prepare of new Set(members.map(([, probe]) => probe.prepare ?? ''))) await scripts.run(prepare);
      const name = `options-${group.replaceAll(/\W+/g, '-')}`;
      const { status, body } = await callApi(socket, 'POST', '/v1.51/services/create', bodyOf(name, members));
      if (status < 400) created.push({ name, members });
      else wrong.push(`${group}: ${JSON.stringify(body)}`);
    }
    const stories = created.flatMap(({ name: service, members }) =>
      members.flatMap(([what, { act, manager, prints }]) =>
        manager === undefined ? [] : [{ what, service, story: { ...(act && { act }), see: manager, prints } }],
      ),
    );
    const observing = scripts.observeAll(stories, wrong);
    for (const { name, members } of created) {
      if (members.some(([, { manager }]) => manager !== undefined)) continue;
      const state = await eventually(`the task of ${name}`, () => {
        const line = must(`docker service ps --no-trunc --format '{{.CurrentState}} {{.Error}}' ${name}`);
        return /^(Running|Failed|Rejected|Complete)/.test(line) ? line : undefined;
      });
      if (!state.startsWith('Running')) {
        wrong.push(`${name}: ${state}`);
        continue;
      }
      const id = must(`docker ps -q --no-trunc --filter label=com.docker.swarm.service.name=${name}`);
      const variables = `id=${id}; pid=${must(`docker inspect --format '{{.State.Pid}}' ${id}`)}; `;
      for (const [field, { run, host, prints }] of members) {
        const seen =
          run === undefined
            ? await scripts.run(`${variables}${host ?? ''}`, name)
            : await scripts.run(`docker exec ${id} sh -c '${run.replaceAll("'", "'\\''")}'`);
        if (!isMatch(seen, prints)) wrong.push(`${field}: expected ${prints}, but saw ${seen}`);
      }
    }
    await observing;
    must('docker service rm $(docker service ls -q) >/dev/null');
    assert.deepEqual(wrong, [], wrong.join('\n'));
  });

  await context.test('swarms, nodes, networks, volumes, secrets and configs', async () => {
    const wrong: string[] = [];
    // Those of one request one after the other, as later ones use what earlier ones made.
    const observe = async ([request, known]: [string, Probes<object>]): Promise<void> => {
      for (const [field, story] of ownProbes(known)) {
        if (!isStory(story)) continue;
        const difference = await scripts.observe(story);
        if (difference !== undefined) wrong.push(`${request}, ${field}: ${difference}`);
      }
    };
    await Promise.all(Object.entries(probes).map(observe));
    assert.deepEqual(wrong, [], wrong.join('\n'));
  });
});
