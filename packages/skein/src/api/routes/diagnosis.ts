/** /skein/…: internals of Skein that Docker's API has no endpoint for. */
import * as z from 'zod';
import { builtInFeaturePlugins, SkeinError } from '../../base/index.ts';
import { selectChecks } from '../../observe/doctor/index.ts';
import { get, json, post } from '../reply.ts';
import { decodeOwnBody } from '../schema.ts';
import type { Engine, Route } from '../types.ts';

export const doctorRequest = z.object({
  /** Names of checks; empty = all. */
  Only: z.array(z.string()).default([]),
  Skip: z.array(z.string()).default([]),
  /** Whether the answer contains the facts. */
  Facts: z.boolean().default(false),
});

export function diagnosisRoutes({ diagnosis, tracer }: Engine): Route[] {
  return [
    get('/skein/gossip', () => {
      const report = diagnosis.gossip();
      if (!report) throw new SkeinError('Unavailable', 'This node is not part of a swarm, so it has no gossip state');
      return json(report);
    }),
    get('/skein/features', () => json(builtInFeaturePlugins.map(({ name }) => name))),
    get('/skein/facts', async () => json(await diagnosis.facts())),
    post('/skein/doctor', async (call) => {
      const { Only, Skip, Facts } = decodeOwnBody(doctorRequest, (await call.json()) ?? {});
      const { report, snapshots } = await diagnosis.examine(selectChecks(Only, Skip), call.signal);
      return json({ ...report, ...(Facts && { snapshots }) });
    }),
    post('/skein/trace', async (call) => json(await tracer.trace(await call.json(), call.signal))),
  ];
}
