/** Mount propagation of bind mounts (mount_namespaces(7)). */
import { readFile, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { invalid } from '../../../base/index.ts';
import type { MountSpec } from '../types.ts';
import { octal } from './mounts.ts';

/** @throws SkeinError InvalidArgument in Docker's words if the source's mount cannot propagate as requested. */
export async function checkPropagation({ Source = '', BindOptions }: MountSpec): Promise<void> {
  const propagation = BindOptions?.Propagation ?? '';
  if (!/shared|slave/.test(propagation)) return;
  const { place, tags } = await mountOf(Source);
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
 * @returns the mounts with `rslave` for those, where the host's mount allows it.
 */
export async function followingDaemon<M extends MountSpec>(
  mounts: readonly M[],
  directories: readonly string[],
): Promise<M[]> {
  return await Promise.all(
    mounts.map(async (mount) => {
      const { Type, Source = '', BindOptions } = mount;
      if (Type !== 'bind' || BindOptions?.Propagation) return mount;
      const source = await realpath(Source);
      if (!directories.some((own) => overlap(source, own)) || !allows((await mountOf(source)).tags, 'rslave'))
        return mount;
      return { ...mount, BindOptions: { ...BindOptions, Propagation: 'rslave' } };
    }),
  );
}

/** @throws SkeinError InvalidArgument in Docker's words for a bind of the data root that would keep its mounts busy. */
export function checkDataRootBind({ Type, Source = '', BindOptions }: MountSpec, dataRoot: string): void {
  const propagation = BindOptions?.Propagation ?? '';
  if (Type !== 'bind' || ['', 'rslave', 'rshared'].includes(propagation) || !overlap(Source, dataRoot)) return;
  throw invalid(
    `invalid mount config: must use either propagation mode "rslave" or "rshared" when mount source is within the daemon root, daemon root: "${dataRoot}", bind mount source: "${Source}", propagation: "${propagation}"`,
  );
}

const isWithin = (inner: string, outer: string): boolean => join(inner, '/').startsWith(join(outer, '/'));
const overlap = (a: string, b: string): boolean => isWithin(a, b) || isWithin(b, a);

/** Finds the mount that contains a path, with its optional fields (proc(5), mountinfo). */
async function mountOf(path: string): Promise<{ place: string; tags: string[] }> {
  const wanted = octal(await realpath(path));
  let found = { place: '/', tags: [] as string[] };
  for (const line of (await readFile('/proc/self/mountinfo', 'utf8')).split('\n')) {
    const [, , , , place = '', , ...rest] = line.split(' ');
    const contains = place === wanted || wanted.startsWith(place === '/' ? '/' : `${place}/`);
    if (place !== '' && contains && place.length >= found.place.length)
      found = { place, tags: rest.slice(0, rest.indexOf('-')) };
  }
  return found;
}

/** @returns the propagation of the container's root that its mounts need (moby daemon: withMounts). */
export function rootPropagation(mounts: readonly MountSpec[]): 'shared' | 'rslave' | undefined {
  const modes = mounts.map(({ BindOptions }) => BindOptions?.Propagation ?? '');
  if (modes.some((mode) => mode.endsWith('shared'))) return 'shared';
  return modes.some((mode) => mode.endsWith('slave')) ? 'rslave' : undefined;
}
