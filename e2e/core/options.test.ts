/**
 * Every field that docs/reference/compatibility.md calls supported has an effect that a test observes: in a container, on its host or
 * on the wire. The list of fields is in packages/skein/src/api/compatibility, the probes are in e2e/core/options. This test
 * runs those for standalone containers and commits, `service-options.test.ts` runs all others.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { withField } from '../../packages/skein/src/api/compatibility/body.ts';
import { requests } from '../../packages/skein/src/api/compatibility/index.ts';
import { callApi } from '../support/api.ts';
import { Cluster, type Outcome } from '../support/cluster.ts';
import { commitProbes, updateProbes } from './options/derived.ts';
import { probedNetwork } from './options/endpoint.ts';
import { execCreateProbes, execStartProbes, runExecProbe } from './options/exec.ts';
import { containerCreateProbes, probes } from './options/index.ts';
import { volumeCommands } from './options/mounts.ts';
import { groupsOf, isMatch, type Probe } from './options/probe.ts';

type Body = Record<string, unknown>;

/** @returns what `*` stands for in a path: the name of a network, or a port. */
const keyOf = (path: string): string => (path.includes('EndpointsConfig') ? probedNetwork : '80/tcp');

/** @returns the values of probes by path, with what they need. */
const fieldsOf = (group: readonly [string, Probe][]): [string, unknown][] =>
  group.flatMap(([field, { value, also }]) => [[field, value], ...Object.entries(also ?? {})]);

function bodyOf(fields: readonly (readonly [string, unknown])[], whole: Body = {}): Body {
  return [...new Map(fields)].reduce<Body>((body, [path, value]) => withField(body, path, value, keyOf(path)), whole);
}

const running = ['Cmd', ['sleep', '1000']] as const;
const isOfHost = ([path]: readonly [string, unknown]): boolean => path.startsWith('HostConfig.');

/** A way to bring a group's fields into a container. @returns its ID. @throws Error with the engine's answer. */
type Way = (socket: string, fields: readonly [string, unknown][], group: string) => Promise<string>;

async function must(socket: string, path: string, body?: object): Promise<string> {
  const answer = await callApi(socket, 'POST', `/v1.51${path}`, body);
  if (answer.status >= 400) throw new Error(JSON.stringify(answer.body));
  return (answer.body as { Id?: string }).Id ?? '';
}

async function start(socket: string, body: Body): Promise<string> {
  const id = await must(socket, '/containers/create', body);
  await must(socket, `/containers/${id}/start`);
  return id;
}

const ways: readonly { readonly request: string; readonly probes: typeof updateProbes; readonly bring: Way }[] = [
  {
    request: 'container create',
    probes: containerCreateProbes,
    bring: (socket, fields) => start(socket, bodyOf([running, ...fields], { Image: 'ubuntu' })),
  },
  {
    request: 'container update',
    probes: updateProbes,
    bring: async (socket, fields) => {
      const others = fields.filter((field) => !isOfHost(field));
      const id = await start(socket, bodyOf([running, ...others], { Image: 'ubuntu' }));
      await must(socket, `/containers/${id}/update`, bodyOf(fields.filter(isOfHost)).HostConfig as object);
      return id;
    },
  },
  {
    request: 'commit',
    probes: commitProbes,
    bring: async (socket, fields, group) => {
      const source = await must(socket, '/containers/create', { Image: 'ubuntu', Cmd: ['sleep', '1000'] });
      const name = `options-${group.replaceAll(' ', '-')}`;
      await must(
        socket,
        `/commit?container=${source}&repo=${name}`,
        bodyOf(fields.filter((field) => !isOfHost(field))),
      );
      await callApi(socket, 'DELETE', `/v1.51/containers/${source}`);
      return await start(socket, bodyOf(fields.filter(isOfHost), { Image: name }));
    },
  },
];

interface Inspected {
  readonly Config: Body;
  readonly HostConfig: Body;
}

/**
 * Creates a container from what inspect shows of another one, as tools that update containers do.
 * @returns the settings that differ, '' if there are none.
 */
async function recreate(socket: string, id: string): Promise<string> {
  const inspect = async (container: string): Promise<Inspected> =>
    (await callApi(socket, 'GET', `/v1.51/containers/${container}/json`)).body as Inspected;
  const { Config, HostConfig } = await inspect(id);
  if (Config === undefined) return ''; // Removed by its own probe.
  const created = await callApi(socket, 'POST', '/v1.51/containers/create', { ...Config, HostConfig });
  const { Id } = created.body as { Id?: string };
  if (Id === undefined) return JSON.stringify(created.body);
  const copy = await inspect(Id);
  await callApi(socket, 'DELETE', `/v1.51/containers/${Id}?v=1`);
  const settings = { ...Config, ...HostConfig };
  const copied: Body = { ...copy.Config, ...copy.HostConfig };
  return [...new Set([...Object.keys(settings), ...Object.keys(copied)])]
    .filter((name) => !isDeepStrictEqual(settings[name], copied[name]))
    .map((name) => `${name} was ${JSON.stringify(settings[name])}, is ${JSON.stringify(copied[name])}`)
    .join('; ');
}

/** @returns why a probe observes nothing, or undefined. A string names another field, also of another request. */
function problemOf(request: string, field: string): string | undefined {
  const probe = probes[request]?.[field];
  if (probe === undefined) return 'has no probe in e2e/core/options';
  if (typeof probe === 'string') {
    const [, other = request, name = ''] = /^(?:([a-z ]+): )?(.*)$/.exec(probe) ?? [];
    return typeof probes[other]?.[name] === 'object' ? undefined : `refers to ${probe}, which has no probe`;
  }
  if (!('file' in probe && 'test' in probe)) return undefined;
  const text = readFileSync(resolve(import.meta.dirname, '../..', String(probe.file)), 'utf8');
  return text.includes(String(probe.test)) ? undefined : `refers to a test that ${probe.file} does not have`;
}

test('every supported field of every request has a probe', () => {
  const missing = Object.entries(requests).flatMap(([request, fields]) =>
    Object.entries(fields)
      .filter(([, { state }]) => state === 'supported')
      .map(([field]) => [`${request}: ${field}`, problemOf(request, field)])
      .filter(([, problem]) => problem !== undefined),
  );
  assert.deepEqual(missing, []);
});

test('every probe belongs to a supported field', () => {
  const unknown = Object.entries(probes).flatMap(([request, known]) =>
    Object.keys(known)
      .filter((field) => requests[request]?.[field]?.state !== 'supported')
      .map((field) => `${request}: ${field}`),
  );
  assert.deepEqual(unknown, []);
});

test('fields of standalone containers have an effect', async (context) => {
  await using cluster = await Cluster.start('options', 1);
  const { socket } = cluster.lab.host('node1').paths;
  const shell = (script: string, variables = '') =>
    cluster.run('node1', ['sh', '-c', `${variables}${script}`], { timeoutMs: 20_000 });
  const donor = 'mkdir -p /donated; echo a gift > /donated/file; exec sleep 12345';
  const donorOptions = ['--name=options-donor', '--ipc=shareable', '-v', '/donated'];
  cluster.must('node1', ['docker', 'run', '-d', ...donorOptions, 'ubuntu', 'sh', '-c', donor]);
  const wrong: string[] = [];
  for (const { request, probes: known, bring } of ways)
    for (const [group, members] of groupsOf(known)) {
      for (const prepare of new Set(members.map(([, probe]) => probe.prepare ?? ''))) shell(prepare);
      const id = await bring(socket, fieldsOf(members), group).catch(async (error: Error) => {
        if (members.every(([, { unless }]) => unless?.test(error.message)))
          await context.test(`${request}: ${group}`, { skip: error.message });
        else wrong.push(`${request}, ${group}: ${error.message}`);
      });
      if (id === undefined) continue;
      const pid = shell(`docker inspect --format '{{.State.Pid}}' ${id}`).stdout.trim();
      for (const [field, { run, host, prints }] of members) {
        const entered = ['docker', 'exec', id, 'sh', '-c', run ?? ''];
        const observe = () =>
          run === undefined ? shell(host ?? '', `id=${id}; pid=${pid}; `) : cluster.run('node1', entered);
        const { stdout, stderr } = orError(observe);
        if (!isMatch(stdout.trim(), prints))
          wrong.push(`${request}, ${field}: expected ${prints}, but saw ${stdout}${stderr}`);
      }
      const difference = request === 'container create' ? await recreate(socket, id) : '';
      if (difference !== '') wrong.push(`${group}, recreated from docker inspect: ${difference}`);
      shell(`docker rm -f -v ${id}`);
    }
  for (const [request, known] of Object.entries({ create: execCreateProbes, start: execStartProbes })) {
    for (const [field, probe] of Object.entries(known)) {
      const difference = await runExecProbe(socket, 'options-donor', probe);
      if (difference !== '') wrong.push(`exec ${request}, ${field}: ${difference}`);
    }
  }
  for (const { what, host, prints } of volumeCommands) {
    const { stdout, stderr } = orError(() => shell(host));
    if (stdout.trim() !== prints) wrong.push(`${what}: expected ${prints}, but saw ${stdout}${stderr}`);
  }
  assert.deepEqual(wrong, [], wrong.join('\n'));
});

/** @returns a command's output, or its error, so that one probe does not end the others. */
function orError(observe: () => Outcome): Outcome {
  try {
    return observe();
  } catch (error) {
    return { stdout: '', stderr: String(error), exitCode: 1 };
  }
}
