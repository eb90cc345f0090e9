/** `docker cp`, `docker diff` and `docker stats`. */

import { setTimeout as sleep } from 'node:timers/promises';
import type * as api from '../../base/engine-api/index.ts';
import { jsonText } from '../../base/index.ts';
import type { ContainerStats } from '../../runtime/container/types.ts';
import { invalid } from '../errors.ts';
import { flagParameter, pathParameter } from '../parameters.ts';
import { empty, get, head, json, put, stream } from '../reply.ts';
import { copyOutput, write } from '../streams.ts';
import type { Call, Engine, Reply, Route } from '../types.ts';
import { api52 } from '../views/api-1.52.ts';
import { statsJson } from '../views/stats.ts';

const statHeader = 'X-Docker-Container-Path-Stat';
/** Time between two samples, as in dockerd. */
const statsPeriodMs = 1000;

export function containerFileRoutes(engine: Engine): Route[] {
  const { runtime } = engine;
  const idOf = (call: Call): string => runtime.find(pathParameter(call, 'id'));
  const statOf = async (call: Call): Promise<Record<string, string>> => {
    const stat = await runtime.files.stat(idOf(call), pathOf(call));
    return { [statHeader]: Buffer.from(jsonText(stat)).toString('base64') };
  };
  return [
    head('/containers/:id/archive', async (call) => ({ kind: 'empty', status: 200, headers: await statOf(call) })),
    get('/containers/:id/archive', async (call) => ({
      kind: 'stream',
      contentType: 'application/x-tar',
      headers: await statOf(call),
      write: (response, signal) =>
        runtime.files.read(idOf(call), pathOf(call), (archive) => copyOutput(archive, response, 'raw', signal), signal),
    })),
    put('/containers/:id/archive', async (call) => {
      const keepKinds = flagParameter(call, 'noOverwriteDirNonDir');
      await runtime.files.write(idOf(call), pathOf(call), call.body(), {
        keepKinds,
        forUser: flagParameter(call, 'copyUIDGID'),
      });
      return empty(200);
    }),
    get('/containers/:id/export', (call) => {
      const id = idOf(call);
      return stream('application/octet-stream', (response, signal) =>
        runtime.files.export(id, (archive) => copyOutput(archive, response, 'raw', signal), signal),
      );
    }),
    get('/containers/:id/changes', async (call) => {
      const changes = await runtime.files.changes(idOf(call));
      return json(changes.length > 0 ? changes : null);
    }),
    get('/containers/:id/stats', (call) => stats(engine, idOf(call), call)),
  ];
}

function pathOf(call: Call): string {
  const path = call.query.get('path') ?? '';
  if (path === '') throw invalid('bad parameter: path cannot be empty');
  return path;
}

/** Without `stream` there is one answer. It compares two samples unless `one-shot` is set. */
async function stats({ runtime }: Engine, id: string, call: Call): Promise<Reply<api.ContainerStats>> {
  const follows = flagParameter(call, 'stream', true);
  if (follows && flagParameter(call, 'one-shot')) throw invalid('cannot have stream=true and one-shot=true');
  const look = async () => {
    const [container, stats] = [await runtime.inspect(id), await runtime.stats(id)];
    const json = (before?: ContainerStats): api.ContainerStats => ({
      ...statsJson(container, stats, before),
      os_type: call.apiVersion >= api52 ? 'linux' : undefined,
    });
    return { stats, json };
  };
  if (!follows) {
    const first = await look();
    if (flagParameter(call, 'one-shot') || first.stats === undefined) return json(first.json());
    await sleep(statsPeriodMs, undefined, { signal: call.signal });
    const second = await look();
    return json(second.json(first.stats));
  }
  return stream('application/json', async (response, signal) => {
    let before: ContainerStats | undefined;
    while (!signal.aborted) {
      const now = await look();
      if (!(await write(response, `${jsonText(now.json(before))}\n`, signal))) return;
      before = now.stats;
      await sleep(statsPeriodMs, undefined, { signal }).catch(() => undefined);
    }
  });
}
