/** Settings of running containers that break their connections, although no packet is lost. */
import { stat } from 'node:fs/promises';
import { ifCode } from '../../base/errors.ts';
import type { ContainerInspect, ContainerRuntime } from '../../runtime/container/index.ts';
import type { SettingsFacts } from '../model/connection-facts.ts';
import { serviceOf } from './strain.ts';

export async function settingsOf(runtime: Pick<ContainerRuntime, 'list'>): Promise<SettingsFacts> {
  const containers = await runtime.list();
  const running = containers.filter(({ State }) => State.Running);
  const stranded = await Promise.all(running.map((each) => strandedOf(each, containers)));
  return { stranded: stranded.flat(), proxied: running.flatMap(proxiedOf) };
}

const namespaceOf = async ({ State }: ContainerInspect): Promise<number | undefined> =>
  (await stat(`/proc/${State.Pid}/ns/net`).catch(ifCode('ENOENT', 'ESRCH', 'EACCES')))?.ino;

async function strandedOf(
  container: ContainerInspect,
  all: readonly ContainerInspect[],
): Promise<SettingsFacts['stranded']> {
  const [, reference] = /^container:(.+)$/.exec(container.given.hostConfig.NetworkMode ?? '') ?? [];
  if (reference === undefined) return [];
  const owner = all.find(({ Name }) => Name === `/${reference}`) ?? all.find(({ Id }) => Id.startsWith(reference));
  const names = { name: container.Name.slice(1), owner: owner?.Name.slice(1) ?? reference.slice(0, 12) };
  if (!owner?.State.Running) return [{ ...names, state: owner ? 'stopped' : 'removed' }];
  const [own, shared] = await Promise.all([container, owner].map(namespaceOf));
  return own === undefined || shared === undefined || own === shared ? [] : [{ ...names, state: 'restarted' }];
}

/** Leaves out the proxy's address, which may contain a password. */
function proxiedOf(container: ContainerInspect): SettingsFacts['proxied'] {
  const variables = Array.isArray(container.Config.Env) ? container.Config.Env.map(String) : [];
  const valuesOf = (pattern: RegExp): string[] => variables.flatMap((each) => pattern.exec(each)?.[1] ?? []);
  if (valuesOf(/^http_proxy=(.+)/i).length === 0) return [];
  const exceptions = valuesOf(/^no_proxy=(.+)/i).flatMap((list) => list.toLowerCase().split(/[\s,]+/));
  return [{ name: container.Name.slice(1), service: serviceOf(container), exceptions }];
}
