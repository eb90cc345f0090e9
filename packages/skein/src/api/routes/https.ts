/** /skein/https: the names of the label skein.https with their certificates, and the swarm's settings for them. */
import { create } from '@bufbuild/protobuf';
import * as z from 'zod';
import { errorText, invalid } from '../../base/index.ts';
import { domainOf, invalidLabel, quoted, skeinLabels } from '../../base/labels/index.ts';
import { type ContainerSpec, type ServiceSpec, ServiceSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { isImageReference } from '../../swarm/manager/control/image.ts';
import { findProxy, httpsStatus, isServing, readSite } from '../../swarm/manager/index.ts';
import { askAboutSnippet } from '../../swarm/rpc/index.ts';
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

/**
 * Has a running proxy check a new snippet, so that the service keeps its present one if that is wrong.
 * @returns a warning if no proxy could check it. @throws SkeinError InvalidArgument with Caddy's error.
 */
export async function checkSnippet(
  { swarm, nodes }: Engine,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
  signal: AbortSignal,
): Promise<string[]> {
  const { key } = skeinLabels.httpsSnippet;
  if (spec.annotations?.labels[key] === undefined) return [];
  const { store } = swarm.control();
  const [snippet, present] = store.view((tx) => [spec, before].map((each) => readSite(tx, each).snippet));
  if (snippet === undefined || snippet === present) return [];
  const running = store.view((tx) => tx.tasksByService(findProxy(tx)?.id ?? 'none').filter(isServing));
  const own = swarm.status().nodeId;
  const nodeId = (running.find((task) => task.nodeId === own) ?? running[0])?.nodeId;
  const unchecked = (why: string) => [
    `WARNING: the snippet is not checked yet, because ${why}: "skein https ls" shows the result`,
  ];
  if (nodeId === undefined) return unchecked('no proxy runs');
  const answer = await askAboutSnippet(nodes.channels, nodeId, snippet, signal).catch((error: unknown) => ({ error }));
  if (typeof answer !== 'string') return unchecked(`the proxy did not answer (${errorText(answer.error)})`);
  if (answer !== '') throw invalid(invalidLabel(key, `Caddy refuses the snippet: ${answer}`));
  return [];
}
