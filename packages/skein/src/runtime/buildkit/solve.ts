/** Makes any BuildKit build as dockerd's own does: from this host's images, and into them. */
import { create } from '@bufbuild/protobuf';
import { invalid } from '../../base/index.ts';
import type { BuildStore } from '../container/types.ts';
import { storeName } from './content.ts';
import { PolicySchema, type Rule, Rule_Action, Rule_Match, RuleSchema, type SolveRequest } from './gen/buildkit_pb.js';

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

/** @returns the digests of this host's images by their names, unless the build asks for newer ones. */
export async function basesFor(asked: SolveRequest, store: BuildStore): Promise<ReadonlyMap<string, string>> {
  const { 'image-resolve-mode': mode, platform = '' } = asked.frontendAttrs;
  return mode === 'pull' ? new Map() : await store.bases(platform.includes(',') ? '' : platform);
}

/** Lets the names of this host's images mean these images. */
export function addRules(asked: SolveRequest, bases: ReadonlyMap<string, string>): void {
  if (bases.size === 0) return;
  asked.sourcePolicy ??= create(PolicySchema, { version: 1n });
  asked.sourcePolicy.rules = [...asked.sourcePolicy.rules, ...[...bases].flatMap(rulesFor)];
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
