/** /skein/lab/…: lets `skein lab fault` break things that a daemon would repair. Only daemons of a lab have it. */
import * as z from 'zod';
import { empty, json, post } from '../reply.ts';
import { decodeOwnBody } from '../schema.ts';
import type { Engine, Route } from '../types.ts';

const repairsShape = z.object({ paused: z.boolean() });
const recordShape = z.object({
  table: z.string(),
  networkId: z.string(),
  key: z.string(),
  /** In base64. Undefined deletes the record. */
  value: z.string().optional(),
});

export function labRoutes({ lab }: Engine): Route[] {
  if (lab === undefined) return [];
  return [
    post('/skein/lab/repairs', async (call) => {
      lab.pauseRepairs(decodeOwnBody(repairsShape, await call.json()).paused);
      return empty();
    }),
    post('/skein/lab/record', async (call) => {
      const { table, networkId, key, value } = decodeOwnBody(recordShape, await call.json());
      const before = lab.editRecord(table, networkId, key, value ? Buffer.from(value, 'base64') : undefined);
      return json({ before: before && Buffer.from(before).toString('base64') });
    }),
  ];
}
