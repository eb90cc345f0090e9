/** /skein/https: the names of the label skein.https with their certificates, and the swarm's settings for them. */
import { create } from '@bufbuild/protobuf';
import * as z from 'zod';
import { invalid } from '../../base/index.ts';
import { domainOf, quoted } from '../../base/labels/index.ts';
import { type ContainerSpec, ServiceSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { isImageReference } from '../../swarm/manager/control/image.ts';
import { httpsStatus } from '../../swarm/manager/index.ts';
import { empty, get, json, post } from '../reply.ts';
import { decodeOwnBody } from '../schema.ts';
import type { Engine, Route } from '../types.ts';

export const httpsSettingsBody = z.strictObject({
  Authority: z.string().max(2_000).exactOptional(),
  AuthorityRoot: z.string().max(32_768).exactOptional(),
  Contact: z.string().max(254).exactOptional(),
  Image: z.string().max(1_000).exactOptional(),
});
export const renewalBody = z.strictObject({ Name: z.string().max(1_000) });

export function httpsRoutes(engine: Engine): Route[] {
  const { swarm, nodes } = engine;
  return [
    get('/skein/https', async ({ signal }) => json(await httpsStatus(swarm.control().store, nodes.channels, signal))),
    post('/skein/https/settings', async (call) => {
      const change = decodeOwnBody(httpsSettingsBody, await call.json());
      swarm.control().configureHttps(change, change.Image ? await pinned(engine, change.Image) : undefined);
      return empty();
    }),
    post('/skein/https/renew', async (call) => {
      const { Name } = decodeOwnBody(renewalBody, await call.json());
      swarm.control().requestCertificate(domainOf(Name) ?? Name);
      return empty();
    }),
  ];
}

/** Nodes get an image that was built or loaded on a manager from there. */
async function pinned({ imagePins }: Engine, image: string): Promise<ContainerSpec | undefined> {
  if (!isImageReference(image)) throw invalid(`invalid image ${quoted(image)}: use a name such as caddy:2`);
  const spec = create(ServiceSpecSchema, { task: { runtime: { case: 'container', value: { image } } } });
  await imagePins.pin(spec);
  return spec.task?.runtime.case === 'container' ? spec.task.runtime.value : undefined;
}
