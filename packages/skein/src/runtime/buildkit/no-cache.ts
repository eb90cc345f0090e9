/**
 * Before 0.19, BuildKit forgets `--no-cache` for the steps after an image that a rule has converted. Such a build gets this
 * host's images as named contexts instead.
 */
import type { ClientHttp2Session } from 'node:http2';
import { clone, fromBinary, toBinary } from '@bufbuild/protobuf';
import { familiarReference, parseReference } from '../container/index.ts';
import { storeName } from './content.ts';
import {
  type FrontendRequest,
  FrontendRequestSchema,
  FrontendResponseSchema,
  InfoResponseSchema,
} from './gen/buildkit_pb.js';
import { type Incoming, only, request } from './grpc.ts';
import { control } from './solve.ts';

/** The call by which buildx and Compose run the Dockerfile. */
export const frontendSolve = '/moby.buildkit.v1.frontend.LLBBridge/Solve';

export async function needsContexts(
  session: ClientHttp2Session,
  attributes: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<boolean> {
  if (attributes['no-cache'] === undefined || attributes['image-resolve-mode'] === 'pull') return false;
  const info = await only(request(session, { ':path': `${control}Info` }, new Uint8Array(), signal));
  const version = fromBinary(InfoResponseSchema, info).buildkitVersion?.version ?? '';
  const [major = 0, minor = 0] = version.match(/\d+/g)?.map(Number) ?? [];
  return major === 0 && minor < 19;
}

/** @returns the names of the Dockerfile's stages. */
export async function stagesOf(session: ClientHttp2Session, call: Incoming, asked: FrontendRequest): Promise<string[]> {
  const question = clone(FrontendRequestSchema, asked);
  question.options.requestid = 'frontend.targets';
  const answer = await only(request(session, call.headers, toBinary(FrontendRequestSchema, question), call.signal));
  const list = fromBinary(FrontendResponseSchema, answer).result?.metadata['result.json'];
  const { targets } = JSON.parse(new TextDecoder().decode(list)) as { targets: { name?: string }[] };
  return targets.flatMap(({ name }) => name ?? []);
}

/** A context would replace a stage of its name. The client's own contexts win. */
export function addContexts(asked: FrontendRequest, bases: ReadonlyMap<string, string>, stages: string[]): void {
  for (const [reference, digest] of bases) {
    const name = familiarReference(parseReference(reference)).replace(/:latest$/, '');
    if (!stages.includes(name)) asked.options[`context:${name}`] ??= `oci-layout://${storeName}@${digest}`;
  }
}
