/** Limits a connection to a role, and says whether managers answer for the containers of other nodes. */
import * as z from 'zod';
import { roleShape } from '../access/roles.ts';
import { empty, post } from '../reply.ts';
import { decodeOwnBody } from '../schema.ts';
import type { Engine, Route } from '../types.ts';

export const remoteContainersBody = z.strictObject({ Enabled: z.boolean() });

export function accessRoutes({ swarm }: Engine): Route[] {
  return [
    post('/skein/access', async (call) => {
      call.limit(decodeOwnBody(roleShape, await call.json()));
      return empty();
    }),
    post('/skein/swarm/remote-containers', async (call) => {
      const { Enabled } = decodeOwnBody(remoteContainersBody, await call.json());
      swarm.control().answerForTasks(Enabled);
      return empty();
    }),
  ];
}
