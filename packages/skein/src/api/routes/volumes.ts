/** /volumes: list, inspect, create, remove and prune. */

import * as z from 'zod';
import type * as api from '../../base/engine-api/index.ts';
import { errorText, ifCode, SkeinError } from '../../base/index.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import type { Filters, Volume } from '../../runtime/container/types.ts';
import { unsupportedError } from '../errors.ts';
import { booleanFilter, matches, matchesLabels, nameMatcher, parseFilters } from '../filters.ts';
import { isObject } from '../json.ts';
import { flagParameter, pathParameter } from '../parameters.ts';
import { failuresOf, isPrunable, pruneOne, publishPrune } from '../prune.ts';
import { empty, get, json, post, remove } from '../reply.ts';
import { decodeBody, goMap, goString, goStruct } from '../schema.ts';
import type { Engine, Route } from '../types.ts';

const createBody = goStruct({
  Name: goString,
  Driver: goString,
  DriverOpts: goMap,
  Labels: goMap,
  ClusterVolumeSpec: z.unknown().optional(),
});

const volumeFilters = ['dangling', 'driver', 'label', 'name'];
/** Volumes have no `until`, as in dockerd: their age does not show whether their data is still needed. */
const pruneFilters = ['all', 'label', 'label!'];
const anonymousLabel = 'com.docker.volume.anonymous';

export function volumeRoutes(engine: Engine): Route[] {
  const { volumes } = engine.runtime;
  return [
    get('/volumes', async (call) => {
      const filters = parseFilters(call.query.get('filters'), volumeFilters);
      const isNamed = await nameMatcher(filters, 'name');
      const warnings = await volumes.refresh();
      const shown = (await volumes.list()).filter(
        (volume) => isNamed(volume.Name) && volumeMatches(engine, volume, filters),
      );
      return json({ Volumes: shown, Warnings: warnings.length > 0 ? warnings : null });
    }),
    post('/volumes/create', async (call) => {
      const body = decodeBody(createBody, await call.json(), 'CreateOptions');
      const { Name, Driver, DriverOpts, Labels, ClusterVolumeSpec } = body;
      if (ClusterVolumeSpec)
        throw unsupportedError('Skein does not support cluster volumes (CSI): use a volume plugin.');
      await noticeLoss(engine, Name);
      const volume = await volumes.create({ name: Name, driver: Driver, options: DriverOpts, labels: Labels });
      if (Name !== '') await engine.nodes.standIns.noteCreated(volume, Labels);
      return json(volume, 201);
    }),
    post('/volumes/prune', async ({ query, apiVersion, signal }) => {
      const filters = parseFilters(query.get('filters'), pruneFilters);
      // Since API 1.42 only anonymous volumes are pruned, unless `all` is set.
      return json(await pruneVolumes(engine, apiVersion < 42 ? { ...filters, all: ['true'] } : filters, signal));
    }),
    get('/volumes/:name', async (call) => json(await inspectVolume(engine, pathParameter(call, 'name')))),
    remove('/volumes/:name', async (call) => {
      const [name, force] = [pathParameter(call, 'name'), flagParameter(call, 'force')];
      await noticeLoss(engine, name);
      if (!force) await requireUnneeded(engine, name, call.signal);
      await volumes.remove(name, { force });
      return empty(204);
    }),
  ];
}

/** A service that is scaled to zero, or waits for another node, has no container that would hold its volume. */
async function requireUnneeded(
  { runtime: { volumes }, nodes }: Engine,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const volume = await volumes.inspect(name).catch(ifCode('NotFound'));
  if (!volume || volumes.users(name).length > 0) return;
  const remedy = 'To give its data up, add --force';
  const isNeeded = await nodes.volumeNeeds.isNeeded(volume, signal, true).catch((cause: unknown) => {
    throw new SkeinError('Unavailable', `remove ${name}: ${errorText(cause)}. ${remedy}`, { cause });
  });
  if (isNeeded)
    throw new SkeinError(
      'Conflict',
      `remove ${name}: volume is in use by a service, and no other node has shown a copy that replaces it: see "skein volume ls --cluster". ${remedy}`,
    );
}

/** Frees the name of a volume that its plugin no longer has. */
async function noticeLoss({ runtime: { volumes } }: Engine, name: string): Promise<void> {
  const known = await volumes.inspect(name).catch(ifCode('NotFound'));
  if (known && known.Driver !== 'local') await volumes.confirm(name).catch(ifCode('NotFound'));
}

async function inspectVolume({ runtime: { volumes } }: Engine, name: string): Promise<api.Volume> {
  const { volume, status } = await volumes.confirm(name);
  return { ...volume, ...(isObject(status) && Object.keys(status).length > 0 && { Status: status }) };
}

function volumeMatches({ runtime }: Engine, volume: Volume, filters: Filters): boolean {
  const dangling = booleanFilter(filters, 'dangling');
  return (
    matches(filters, 'driver', (value) => volume.Driver === value) &&
    matchesLabels(filters, volume.Labels ?? {}) &&
    (dangling === undefined || dangling === (runtime.volumes.users(volume.Name).length === 0))
  );
}

export async function pruneVolumes(
  { runtime, logger, events, nodes }: Engine,
  filters: Filters,
  signal: AbortSignal,
  isKept?: (volume: Volume) => boolean,
): Promise<api.Pruned> {
  const { volumes } = runtime;
  const all = booleanFilter(filters, 'all') === true;
  const deleted: string[] = [];
  const failures: string[] = [];
  let space = 0;
  // After one failure, each further question would wait in vain.
  const asking = new AbortController();
  for (const volume of await volumes.list()) {
    const { Name, Driver, Labels, Status } = volume;
    // Other hosts may use the volume of a plugin.
    if (Driver !== 'local' || Status?.Error || isKept?.(volume)) continue;
    const labels = Labels ?? {};
    if (volumes.users(Name).length > 0 || !(all || anonymousLabel in labels)) continue;
    if (!isPrunable(filters, labels, 0, undefined) || skeinLabels.rescued.key in labels) continue;
    const failed = await pruneOne(logger, Name, async () => {
      const isNeeded = await nodes.volumeNeeds
        .isNeeded(volume, AbortSignal.any([signal, asking.signal]))
        .catch((error: unknown) => {
          asking.abort(error);
          throw error;
        });
      if (isNeeded) return;
      const size = await volumes.size(Name);
      await volumes.remove(Name, { force: true });
      space += Math.max(size, 0);
      deleted.push(Name);
    });
    failures.push(...failed);
  }
  publishPrune(events, 'volume', space);
  return { VolumesDeleted: deleted.length > 0 ? deleted : null, SpaceReclaimed: space, ...failuresOf(failures) };
}
