/** Mount propagation of bind mounts (mount_namespaces(7)). */
import { join } from 'node:path';
import { invalid } from '../../../base/index.ts';
import type { MountSpec } from '../types.ts';
import { isWithin, mountContaining, readMountTable } from './table.ts';

/**
 * @param path of the source, without links.
 * @throws SkeinError InvalidArgument in Docker's words if the source's mount cannot propagate as requested.
 */
export async function checkPropagation({ Source = '', BindOptions }: MountSpec, path: string): Promise<void> {
  const propagation = BindOptions?.Propagation ?? '';
  if (!/shared|slave/.test(propagation)) return;
  const { place, tags } = await mountOf(path);
  if (allows(tags, propagation)) return;
  const wanted = propagation.endsWith('slave') ? 'shared or slave' : 'shared';
  throw invalid(
    `path ${Source} is mounted on ${place} but it is not a ${wanted} mount: run mount --make-shared ${place}, or use private propagation`,
  );
}

function allows(tags: readonly string[], propagation: string): boolean {
  return tags.some((tag) => tag.startsWith('shared:') || (propagation.endsWith('slave') && tag.startsWith('master:')));
}

/**
 * A private copy of one of the daemon's mounts would keep it busy after the daemon has unmounted it. So binds that overlap its
 * directories follow the host, unless they name a propagation (moby daemon/volumes_linux.go: validateBindDaemonRoot).
 * @param path of the source, without links.
 * @returns the mount with `rslave` if it is one of those, and the host's mount allows it.
 */
export async function followingDaemon<M extends MountSpec>(
  mount: M,
  path: string,
  directories: readonly string[],
): Promise<M> {
  const { BindOptions } = mount;
  if (BindOptions?.Propagation || !directories.some((own) => overlap(path, own))) return mount;
  if (!allows((await mountOf(path)).tags, 'rslave')) return mount;
  return { ...mount, BindOptions: { ...BindOptions, Propagation: 'rslave' } };
}

/** @throws SkeinError InvalidArgument in Docker's words for a bind of the data root that would keep its mounts busy. */
export function checkDataRootBind({ Type, Source = '', BindOptions }: MountSpec, dataRoot: string): void {
  const propagation = BindOptions?.Propagation ?? '';
  if (Type !== 'bind' || ['', 'rslave', 'rshared'].includes(propagation) || !overlap(Source, dataRoot)) return;
  throw invalid(
    `invalid mount config: must use either propagation mode "rslave" or "rshared" when mount source is within the daemon root, daemon root: "${dataRoot}", bind mount source: "${Source}", propagation: "${propagation}"`,
  );
}

const overlap = (a: string, b: string): boolean => isWithin(join(a), join(b)) || isWithin(join(b), join(a));

async function mountOf(path: string): Promise<{ place: string; tags: readonly string[] }> {
  const { point = '/', tags = [] } = mountContaining(await readMountTable(), path) ?? {};
  return { place: point, tags };
}

/** @returns the propagation of the container's root that its mounts need (moby daemon: withMounts). */
export function rootPropagation(mounts: readonly MountSpec[]): 'shared' | 'rslave' | undefined {
  const modes = mounts.map(({ BindOptions }) => BindOptions?.Propagation ?? '');
  if (modes.some((mode) => mode.endsWith('shared'))) return 'shared';
  return modes.some((mode) => mode.endsWith('slave')) ? 'rslave' : undefined;
}
