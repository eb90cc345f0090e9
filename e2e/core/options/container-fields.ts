/** Runs the probes of standalone containers, their updates and commits, and execs. */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { withField } from '../../../packages/skein/src/api/testing/fields.ts';
import { callApi } from '../../support/api.ts';
import { part } from '../parts.ts';
import { commitProbes, updateProbes } from './derived.ts';
import { probedNetwork } from './endpoint.ts';
import { execCreateProbes, execStartProbes, runExecProbe } from './exec.ts';
import { containerCreateProbes } from './index.ts';
import { volumeCommands } from './mounts.ts';
import { inTurns, Observer } from './observe.ts';
import { groupsOf, ownProbes, type Probe } from './probe.ts';

type Body = Record<string, unknown>;

/** @returns what `*` stands for in a path: the name of a network, or a port. */
const keyOf = (path: string): string => (path.includes('EndpointsConfig') ? probedNetwork : '80/tcp');

/** @returns the values of probes by path, with what they need. */
const fieldsOf = (group: readonly [string, Probe][]): [string, unknown][] =>
  group.flatMap(([field, { value, also }]) => [[field, value], ...Object.entries(also ?? {})]);

function bodyOf(fields: readonly (readonly [string, unknown])[], whole: Body = {}): Body {
  return [...new Map(fields)].reduce<Body>((body, [path, value]) => withField(body, path, value, keyOf(path)), whole);
}

const containersAtOnce = 3;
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
  // As with dockerd, a link shows the container's own name.
  const linksOf = (host?: Body) => String(host?.Links).replace(/:\/[^/]+\//g, ':');
  const settings: Body = { ...Config, ...HostConfig, Links: linksOf(HostConfig) };
  const copied: Body = { ...copy.Config, ...copy.HostConfig, Links: linksOf(copy.HostConfig) };
  return [...new Set([...Object.keys(settings), ...Object.keys(copied)])]
    .filter((name) => !isDeepStrictEqual(settings[name], copied[name]))
    .map((name) => `${name} was ${JSON.stringify(settings[name])}, is ${JSON.stringify(copied[name])}`)
    .join('; ');
}

export const containerFields = part(
  'fields of standalone containers have an effect',
  async ({ cluster, context, alone }) => {
    const { socket } = cluster.lab.host('node1').paths;
    const observer = new Observer(cluster);
    const { wrong } = observer;
    const donor = 'mkdir -p /donated; echo a gift > /donated/file; exec sleep 12345';
    const donorOptions = ['--name=options-donor', '--ipc=shareable', '-v', '/donated'];
    await cluster.mustAsync('node1', ['docker', 'run', '-d', ...donorOptions, 'ubuntu', 'sh', '-c', donor]);
    await observer.prepare(ownProbes(containerCreateProbes));
    for (const { request, probes: known, bring } of ways)
      await inTurns(groupsOf(known), containersAtOnce, async ([group, members]) => {
        const id = await bring(socket, fieldsOf(members), group).catch(async (error: Error) => {
          if (members.every(([, { unless }]) => unless?.test(error.message)))
            await context.test(`${request}: ${group}`, { skip: error.message });
          else wrong.push(`${request}, ${group}: ${error.message}`);
        });
        if (id === undefined) return;
        await observer.container(request, id, members);
        const difference = request === 'container create' ? await recreate(socket, id) : '';
        if (difference !== '') wrong.push(`${group}, recreated from docker inspect: ${difference}`);
        await callApi(socket, 'DELETE', `/v1.51/containers/${id}?force=1&v=1`);
      });
    for (const [request, known] of Object.entries({ create: execCreateProbes, start: execStartProbes })) {
      for (const [field, probe] of Object.entries(known)) {
        const difference = await runExecProbe(socket, 'options-donor', probe);
        if (difference !== '') wrong.push(`exec ${request}, ${field}: ${difference}`);
      }
    }
    await alone();
    for (const { what, host, prints } of volumeCommands) observer.compare(what, await observer.run(host), prints);
    assert.deepEqual(wrong, [], wrong.join('\n'));
  },
);
