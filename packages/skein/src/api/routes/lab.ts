/** /skein/lab/…: lets `skein lab fault` break things that a daemon would repair. Only daemons of a lab have it. */
import * as z from 'zod';
import { SkeinError } from '../../base/index.ts';
import { empty, json, post } from '../reply.ts';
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
      lab.pauseRepairs(parse(repairsShape, await call.json()).paused);
      return empty();
    }),
    post('/skein/lab/record', async (call) => {
      const { table, networkId, key, value } = parse(recordShape, await call.json());
      const before = lab.editRecord(table, networkId, key, value ? Buffer.from(value, 'base64') : undefined);
      return json({ before: before && Buffer.from(before).toString('base64') });
    }),
  ];
}

function parse<T>(shape: z.ZodType<T>, value: unknown): T {
  const parsed = shape.safeParse(value);
  if (parsed.success) return parsed.data;
  throw new SkeinError('InvalidArgument', z.prettifyError(parsed.error));
}
