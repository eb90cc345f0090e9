/** /plugins: managed volume plugins. */
import * as z from 'zod';
import type * as api from '../../base/engine-api/index.ts';
import { SkeinError } from '../../base/index.ts';
import { pluginNameOf } from '../../runtime/container/index.ts';
import type { PluginSource } from '../../runtime/container/types.ts';
import { invalid, unsupportedError } from '../errors.ts';
import { booleanFilter, matches, parseFilters } from '../filters.ts';
import { flagParameter, numberParameter, pathParameter } from '../parameters.ts';
import { empty, get, json, post, remove } from '../reply.ts';
import { decodeBody, goString, goStrings, goStruct } from '../schema.ts';
import type { Call, Engine, Reply, Route } from '../types.ts';
import { progress, registryAuth, splitAction } from './images.ts';

const privilegesBody = z.array(goStruct({ Name: goString, Value: goStrings })).nullish();
const longestTimeoutSeconds = 3_600;

export function pluginRoutes(engine: Engine): Route[] {
  const { runtime } = engine;
  return [
    get('/plugins', ({ query }) => {
      const filters = parseFilters(query.get('filters'), ['capability', 'enabled']);
      const enabled = booleanFilter(filters, 'enabled');
      const all = matches(filters, 'capability', (kind) => kind === 'volumedriver') ? runtime.plugins.list() : [];
      return json<api.Plugin[]>(all.filter(({ Enabled }) => Enabled === (enabled ?? Enabled)));
    }),
    get('/plugins/privileges', async (call) => json(await runtime.plugins.privileges(sourceOf(call)))),
    post('/plugins/pull', async (call) => {
      const source = sourceOf(call);
      const name = pluginNameOf(call.query.get('name') || source.remote);
      return named(name, await progress(runtime.plugins.install(source, name, await grantedIn(call))));
    }),
    post('/plugins/create', async (call) => {
      await runtime.plugins.create(pluginNameOf(call.query.get('name') ?? ''), call.body());
      return empty(204);
    }),
    get('/plugins/:id/json', (call) => json(runtime.plugins.inspect(pathParameter(call, 'id')))),
    // Most names have slashes.
    get('/plugins/*', (call) => {
      const [name, action] = splitAction(call);
      if (action !== 'json') throw new SkeinError('NotFound', 'page not found');
      return json(runtime.plugins.inspect(name));
    }),
    post('/plugins/*', (call) => change(engine, call)),
    remove('/plugins/*', async (call) => {
      await runtime.plugins.remove(pathParameter(call, '*'), { force: flagParameter(call, 'force') });
      return empty(200);
    }),
  ];
}

async function change({ runtime: { plugins } }: Engine, call: Call): Promise<Reply> {
  const [name, action] = splitAction(call);
  switch (action) {
    case 'enable': {
      const seconds = numberParameter(call, 'timeout') ?? 0;
      if (seconds < 0 || seconds > longestTimeoutSeconds)
        throw invalid(`invalid timeout ${seconds}: use 0 to ${longestTimeoutSeconds} seconds`);
      await plugins.enable(name, seconds);
      return empty(200);
    }
    case 'disable':
      await plugins.disable(name, { force: flagParameter(call, 'force') });
      return empty(200);
    case 'set':
      await plugins.set(name, decodeBody(goStrings, await call.json(), '[]string'));
      return empty(204);
    case 'upgrade':
      return named(
        plugins.inspect(name).Name,
        await progress(plugins.upgrade(name, sourceOf(call), await grantedIn(call))),
      );
    case 'push':
      throw unsupportedError('Skein does not push plugins: create and push this one with Docker.');
    default:
      throw new SkeinError('NotFound', 'page not found');
  }
}

const sourceOf = (call: Call): PluginSource => ({
  remote: call.query.get('remote') ?? '',
  auth: registryAuth(call),
  signal: call.signal,
});

const grantedIn = async (call: Call) => decodeBody(privilegesBody, await call.json(), 'PluginPrivileges') ?? [];

/** The client enables the plugin by this name. */
const named = (name: string, reply: Reply): Reply =>
  reply.kind === 'stream' ? { ...reply, headers: { 'Docker-Plugin-Name': name } } : reply;
