/** The context that leads to a cluster's manager. */
import { asObject, asText } from '../../../base/json.ts';
import { ContextStore, dockerEndpoint } from '../../client/contexts.ts';
import { currentContext, saveChoice } from '../../client/target.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';

/** Marks the contexts that may be changed when their manager is removed. */
const description = 'Created by skein cluster';

function write(store: ContextStore, name: string, url: string): void {
  const Endpoints = { docker: { Host: url, SkipTLSVerify: false } };
  store.create(name, { Metadata: { Description: description }, Endpoints }, new Map());
}

export function contextObstacles({ environment }: Context, name: string, urls: readonly string[]): string[] {
  const store = new ContextStore(environment);
  const host = store.has(name) ? dockerEndpoint(store.metadata(name)).host : undefined;
  if (host === undefined || urls.includes(host)) return [];
  return [`the context "${name}" leads to ${host}: choose another --name, or run "${program} context rm -f ${name}"`];
}

export function saveContext({ environment, out, err }: Context, name: string, url: string): void {
  write(new ContextStore(environment), name, url);
  saveChoice(environment, { currentContext: name });
  out.write(`The current context is now "${name}", which leads to ${url}\n`);
  if (currentContext(environment) !== name)
    err.write(`Warning: a variable such as DOCKER_HOST overrides it. Unset the variable, or use --context ${name}.\n`);
}

/** Points the cluster's contexts from a manager that leaves to one that stays. */
export function redirectContexts({ environment, out }: Context, from: readonly string[], to: string): void {
  const store = new ContextStore(environment);
  for (const metadata of store.list()) {
    if (asObject(metadata.Metadata).Description !== description) continue;
    if (!from.includes(dockerEndpoint(metadata).host)) continue;
    write(store, asText(metadata.Name), to);
    out.write(`The context "${asText(metadata.Name)}" now leads to ${to}\n`);
  }
}
