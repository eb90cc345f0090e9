/** Makes any BuildKit build as dockerd's own does: from this host's images, and into them. */
import type { ClientHttp2Session } from 'node:http2';
import { create, fromBinary } from '@bufbuild/protobuf';
import { only, request } from './grpc.ts';
import { invalid, SkeinError } from '../../base/index.ts';
import type { BuildStore } from '../container/types.ts';
import { storeName } from './content.ts';
import { InfoResponseSchema, PolicySchema, type Rule, Rule_Action, Rule_Match, RuleSchema, type SolveRequest } from './gen/buildkit_pb.js';

export const control = '/moby.buildkit.v1.Control/';
/** dockerd's own exporter, which no other BuildKit has. */
export const engineExporter = 'moby';

/** Redirects the engine's exporter to the session's content store. @returns whether the build had one. */
export function exportToSession(asked: SolveRequest): boolean {
  const legacy = { type: asked.exporter, attrs: asked.exporterAttrs };
  const all = asked.exporters.length > 0 ? asked.exporters : [legacy];
  const own = all.filter(({ type }) => type === engineExporter);
  if (own.length === 0) return false;
  if (own.length > 1 || all.some(({ attrs }) => attrs.tar === 'false'))
    throw invalid('a build has one image as its output: give it several names with --tag');
  for (const exporter of own) {
    exporter.type = 'docker';
    // The client pushes afterwards, through the engine. Layers that stay on this host need no compression.
    const { push: _, ...attrs } = exporter.attrs;
    exporter.attrs = { compression: 'uncompressed', ...attrs, tar: 'false' };
  }
  asked.exporter = all[0]?.type ?? '';
  asked.exporterAttrs = all[0]?.attrs ?? {};
  return true;
}

/** Lets the names of this host's images mean these images, unless the build asks for newer ones. */
export async function preferLocalImages(asked: SolveRequest, store: BuildStore): Promise<void> {
  const { 'image-resolve-mode': mode, platform = '' } = asked.frontendAttrs;
  if (asked.internal || mode === 'pull') return;
  const bases = await store.bases(platform.includes(',') ? '' : platform);
  asked.sourcePolicy ??= create(PolicySchema, { version: 1n });
  asked.sourcePolicy.rules = [...asked.sourcePolicy.rules, ...[...bases].flatMap(rulesFor)];
}

/** Before 0.19, BuildKit forgets `--no-cache` for the steps after an image that a rule has converted. */
export async function refusalOfLocalImages(
  session: ClientHttp2Session,
  asked: SolveRequest,
  signal: AbortSignal,
): Promise<SkeinError | undefined> {
  if (asked.frontendAttrs['no-cache'] === undefined) return undefined;
  const info = await only(request(session, { ':path': `${control}Info` }, new Uint8Array(), signal));
  const version = fromBinary(InfoResponseSchema, info).buildkitVersion?.version ?? '';
  const [major = 0, minor = 0] = version.match(/\d+/g)?.map(Number) ?? [];
  if (major > 0 || minor >= 19) return undefined;
  return new SkeinError(
    'FailedPrecondition',
    `BuildKit ${version} would ignore --no-cache after a local image. Add --pull, run docker builder prune instead, or use BuildKit 0.19 or newer`,
  );
}

/** BuildKit first resolves a name, and then fetches it with the digest that it has got. */
function rulesFor([name, digest]: [string, string]): Rule[] {
  const [repository, pinned] = name.split('@');
  const local = `${repository}@${digest}`;
  const rule = (identifier: string): Rule =>
    create(RuleSchema, {
      action: Rule_Action.CONVERT,
      // BuildKit 0.13 does not convert exact matches.
      selector: { identifier: `docker-image://${identifier}`, matchType: Rule_Match.WILDCARD },
      updates: { identifier: `oci-layout://${local}`, attrs: { 'oci.store': storeName } },
    });
  const withAnyTag = pinned === undefined ? [] : [rule(`${repository}:*@${pinned}`)];
  return [rule(name), rule(local), ...withAnyTag];
}
