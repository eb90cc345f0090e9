/** /skein/volumes: the volumes of all nodes. Also the plans that depend on them. */

import * as z from 'zod';
import { ownerLabels } from '../../swarm/manager/index.ts';
import { serviceSpec } from '../convert/service.ts';
import { flagParameter, pathParameter } from '../parameters.ts';
import { empty, get, json, post, stream } from '../reply.ts';
import { decodeOwnBody } from '../schema.ts';
import { write } from '../streams.ts';
import type { Call, Engine, Route } from '../types.ts';

const name = z.string().min(1).max(4096);
const copy = z.strictObject({ Volume: name, Node: name });
export const removeBody = copy.extend({ Force: z.boolean().default(false) });
/** `From` chooses among several valid copies. */
const relocation = copy.extend({ From: z.string().default('') });
export const moveBody = relocation.extend({ LeaveBehind: z.boolean().default(false) });
export const assignBody = relocation.extend({ Empty: z.boolean().default(false) });
export const defaultBody = z.strictObject({ Default: z.enum(['wait', 'follow']) });
export const checkBody = z.strictObject({ Services: z.array(z.record(z.string(), z.unknown())).max(10_000) });
export const pathsBody = z.strictObject({
  Paths: z.array(name).max(10_000),
  Constraints: z.record(z.string(), z.array(z.string())),
});
export const drainBody = z.strictObject({ LeaveBehind: z.boolean().default(false) });
export const rebalanceBody = z.strictObject({
  Services: z.array(name).default([]),
  DryRun: z.boolean().default(false),
  // For a leader of 0.5.0, which may otherwise move all tasks at once.
  OneAtATime: z.literal(true).optional(),
});

export function clusterVolumeRoutes(engine: Engine): Route[] {
  const volumes = () => engine.swarm.control().volumes;
  const drains = () => engine.swarm.control().drains;
  const vacating = () => engine.swarm.control().vacating;
  return [
    get('/skein/volumes', async ({ signal }) => json(await volumes().list(signal))),
    post('/skein/volumes/moves', async (call) =>
      json({ ID: await volumes().startMove(decodeOwnBody(moveBody, await call.json()), call.signal) }),
    ),
    get('/skein/volumes/moves/:id', (call) => json(volumes().move(pathParameter(call, 'id')))),
    post('/skein/volumes/assign', async (call) =>
      json(await volumes().assign(decodeOwnBody(assignBody, await call.json()), call.signal)),
    ),
    post('/skein/volumes/remove', async (call) => {
      const { Volume, Node, Force } = decodeOwnBody(removeBody, await call.json());
      await volumes().remove(Volume, Node, call.signal, Force);
      return empty();
    }),
    post('/skein/volumes/default', async (call) => {
      volumes().setDefault(decodeOwnBody(defaultBody, await call.json()).Default);
      return empty();
    }),
    post('/skein/volumes/check', async (call) => {
      const { Services } = decodeOwnBody(checkBody, await call.json());
      const specs = Services.map((spec) => serviceSpec.decode(spec, 'ServiceSpec'));
      return json(await volumes().check(specs, call.signal));
    }),
    post('/skein/volumes/paths', async (call) =>
      json(await volumes().paths(decodeOwnBody(pathsBody, await call.json()), call.signal)),
    ),
    get('/skein/archives/:id', async (call) => {
      const volume = pathParameter(call, 'id');
      const isSearched = !call.query.get('node') && engine.swarm.status().controlAvailable;
      const nodeId = isSearched ? await volumes().locate(volume, '--node', call.signal) : nodeOf(engine, call);
      const archive = await engine.nodeVolumes.export(nodeId, volume, call.signal, !call.query.get('node'));
      return stream('application/x-tar', async (response, signal) => {
        for await (const chunk of archive) if (!(await write(response, chunk, signal))) break;
      });
    }),
    post('/skein/archives/:id', async (call) => {
      const volume = pathParameter(call, 'id');
      const { controlAvailable } = engine.swarm.status();
      const labels = controlAvailable ? engine.swarm.control().store.view((tx) => ownerLabels(tx, volume)) : {};
      await engine.nodeVolumes.import(nodeOf(engine, call), volume, call.body(), call.signal, labels);
      return empty();
    }),
    get('/skein/nodes/:id/drain', async (call) =>
      json(await volumes().planDrain(pathParameter(call, 'id'), call.signal, flagParameter(call, 'leaveBehind'))),
    ),
    post('/skein/nodes/:id/drain', async (call) => {
      const { LeaveBehind } = decodeOwnBody(drainBody, (await call.json()) ?? {});
      await drains().start(pathParameter(call, 'id'), LeaveBehind, call.signal);
      return empty();
    }),
    get('/skein/nodes/:id/drain/progress', (call) => json(drains().inspect(pathParameter(call, 'id')))),
    post('/skein/nodes/:id/drain/cancel', (call) => {
      drains().cancel(pathParameter(call, 'id'));
      return empty();
    }),
    get('/skein/nodes/:id/vacate', (call) => json(vacating().plan(pathParameter(call, 'id')))),
    post('/skein/nodes/:id/vacate', (call) => json(vacating().step(pathParameter(call, 'id')))),
    post('/skein/nodes/:id/vacate/cancel', (call) => {
      vacating().cancel(pathParameter(call, 'id'));
      return empty();
    }),
    get('/skein/rebalance', () => json(engine.swarm.control().rebalanceProgress())),
    post('/skein/rebalance', async (call) => {
      const { Services, DryRun } = decodeOwnBody(rebalanceBody, (await call.json()) ?? {});
      return json(engine.swarm.control().rebalance(Services, DryRun));
    }),
  ];
}

/** @returns the ID of the node in the query, or else this one's. */
function nodeOf({ swarm }: Engine, { query }: Call): string {
  const node = query.get('node');
  return node ? swarm.control().findNode(node).id : swarm.status().nodeId;
}
