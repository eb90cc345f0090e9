/** The context that leads to a cluster's manager. */
import type { SwarmNode } from '../../../base/engine-api/index.ts';
import { asObject, asText } from '../../../base/text/json.ts';
import { ContextStore, defaultContext, dockerEndpoint } from '../../client/contexts.ts';
import { managersAmong } from '../../client/managers.ts';
import { currentContext, saveChoice } from '../../client/target.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';

const description = 'Created by skein cluster';

/** @param ids of the cluster's managers. A context that knows one of them is this cluster's, even if its host is gone. */
export function contextObstacles(
  { environment }: Context,
  name: string,
  urls: readonly string[],
  ids: readonly string[] = [],
): string[] {
  const store = new ContextStore(environment);
  const host = store.has(name) ? dockerEndpoint(store.metadata(name)).host : undefined;
  if (host === undefined || urls.includes(host) || ids.some((id) => store.managers(name)?.[id])) return [];
  return [`the context "${name}" leads to ${host}: choose another --name, or run "${program} context rm -f ${name}"`];
}

export function saveContext(
  { environment, out, err }: Context,
  name: string,
  url: string,
  nodes: readonly SwarmNode[],
): void {
  const Metadata = { Description: description, SkeinManagers: managersAmong(nodes, url) };
  const Endpoints = { docker: { Host: url, SkipTLSVerify: false } };
  new ContextStore(environment).create(name, { Metadata, Endpoints }, new Map());
  saveChoice(environment, { currentContext: name });
  out.write(`The current context is now "${name}", which leads to ${url}\n`);
  if (currentContext(environment) !== name)
    err.write(`Warning: a variable such as DOCKER_HOST overrides it. Unset the variable, or use --context ${name}.\n`);
}

/** Contexts of releases before 0.4.0 know one manager. One that was made by hand may be meant for that host, and stays. */
export function teachManagers({ environment, out }: Context, nodes: readonly SwarmNode[]): void {
  const [store, name] = [new ContextStore(environment), currentContext(environment)];
  if (name === defaultContext || store.managers(name)) return;
  const metadata = store.metadata(name);
  if (asObject(metadata.Metadata).Description !== description) return;
  store.saveManagers(name, managersAmong(nodes, dockerEndpoint(metadata).host));
  out.write(`The context "${name}" now knows all managers.\n`);
}

/**
 * Points contexts from a manager that leaves to one that stays. Of those that were made by hand, only the current one follows:
 * the others may be meant for that host.
 */
export function redirectContexts({ environment, out }: Context, from: readonly string[], to: string): void {
  const store = new ContextStore(environment);
  for (const metadata of store.list()) {
    const name = asText(metadata.Name);
    const isOwn = asObject(metadata.Metadata).Description === description || name === currentContext(environment);
    if (!isOwn || !from.includes(dockerEndpoint(metadata).host)) continue;
    store.saveHost(name, to);
    out.write(`The context "${name}" now leads to ${to}\n`);
  }
}
