/** /skein/trace: finds out why a container cannot reach another one. */
import { json, post } from '../reply.ts';
import type { Engine, Route } from '../types.ts';

export function traceRoutes({ tracer }: Engine): Route[] {
  return [post('/skein/trace', async (call) => json(await tracer.trace(await call.json(), call.signal)))];
}
