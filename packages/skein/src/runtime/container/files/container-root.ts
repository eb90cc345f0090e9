/** Opens containers' root file systems. `RootDirectory` keeps everything that the daemon does there inside. */
import { closeSync, constants, mkdirSync, openSync, rmdirSync, statSync } from 'node:fs';
import { type FileHandle, open, readFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { newHexId, SkeinError } from '../../../base/index.ts';
import { containerdNamespace, snapshotter } from '../../containerd/client.ts';
import type { Mount } from '../../containerd/gen/types_pb.js';
import { openLease } from '../../images/content.ts';
import type { Context } from '../context.ts';
import { attachTree, cloneTree, detachMount, mount, mountFlags } from '../libc.ts';
import { mountsBelow, rootPlace } from '../mounts/mounts.ts';
import { RootDirectory } from './root-directory.ts';

const directoryFlags = constants.O_RDONLY | constants.O_DIRECTORY;

type RunDirectory = Pick<Context, 'runDirectory'>;

/** The directories of a container's snapshot. */
export interface Layers {
  /** Holds the container's changes. */
  readonly upper: string;
  /** The image's layers, top first. Empty for an image without layers. */
  readonly lower: readonly string[];
  readonly work: string;
  /** Other options of overlayfs. */
  readonly options: readonly string[];
}

/** @returns the layers of a container, running or not. */
export async function layersOf({ roots }: Context, id: string): Promise<Layers> {
  return layersIn(await roots.of(id));
}

function layersIn(mounts: readonly Mount[]): Layers {
  const [{ type, source, options } = { type: '', source: '', options: [] }] = mounts;
  if (type === 'bind') return { upper: source, lower: [], work: '', options: [] };
  const values = new Map(options.map((option) => [option.split('=', 1)[0], option.slice(option.indexOf('=') + 1)]));
  const layout = ['upperdir', 'lowerdir', 'workdir'];
  return {
    upper: values.get('upperdir') ?? '',
    lower: values.get('lowerdir')?.split(':') ?? [],
    work: values.get('workdir') ?? '',
    options: options.filter((option) => !layout.includes(option.split('=', 1)[0] ?? '')),
  };
}

export const notRunning = (id: string, cause?: unknown): SkeinError =>
  new SkeinError('Conflict', `container ${id} is not running`, { cause });

/** Opens the root of a running container as its processes see it. @throws SkeinError Conflict if it has just exited. */
export async function openRunningRoot(id: string, pid: number): Promise<RootDirectory> {
  const root = await RootDirectory.open(`/proc/${pid}/root`).catch((error: unknown) => {
    throw notRunning(id, error);
  });
  // If the container has exited, its process ID may belong to a process of the host by now, whose root is the host's.
  const cgroups = await readFile(`/proc/${pid}/cgroup`, 'utf8').catch(() => '');
  if (cgroups.includes(id)) return root;
  await root[Symbol.asyncDispose]();
  throw notRunning(id);
}

/**
 * @returns where containerd has mounted a container's own file system while it runs, without volumes. Overlayfs must not get
 * its upper directory a second time.
 */
export async function mountedRootOf(id: string): Promise<string | undefined> {
  const places = (await mountsBelow('/')).filter((place) => place.endsWith(`/${containerdNamespace}/${id}/rootfs`));
  const deviceOf = (path: string) => statSync(path, { throwIfNoEntry: false })?.dev;
  // The table also lists copies that another mount hides.
  return places.find((place) => ![undefined, deviceOf(dirname(place))].includes(deviceOf(place)));
}

/** Opens a container's own file system, without volumes, whether it runs or not. */
export async function openOwnRoot(context: Context, id: string): Promise<RootDirectory> {
  const place = await mountedRootOf(id);
  if (place !== undefined) {
    const tree = cloneTree(place, false);
    try {
      // If the container has ended meanwhile, the copy shows the empty directory below.
      if (await mountedRootOf(id)) return await RootDirectory.open(`/proc/self/fd/${tree}`);
    } finally {
      closeSync(tree);
    }
  }
  const { upper, lower } = await layersOf(context, id);
  return await openLayers(context, id, [upper, ...lower]);
}

/** Opens the root of a stopped container, which must not start meanwhile. */
export async function openStoppedRoot(
  context: Context,
  id: string,
  { writable }: { writable: boolean },
): Promise<RootDirectory> {
  const { upper, lower, work, options } = await layersOf(context, id);
  if (!writable || lower.length === 0) return await openLayers(context, id, [upper, ...lower]);
  const directories = { upperdir: [upper], workdir: [work], lowerdir: lower };
  return new RootDirectory(await openOverlay(context, id, directories, options, 0));
}

/** Mounts the root of a stopped container, writable. The caller unmounts it. */
export async function mountRoot(context: Context, id: string, place: string): Promise<void> {
  const { upper, lower, work, options } = await layersOf(context, id);
  if (lower.length > 0) {
    mountOverlay(place, { upperdir: [upper], workdir: [work], lowerdir: lower }, options, 0);
    return;
  }
  await mountDirectory(upper, place);
}

async function mountDirectory(source: string, place: string): Promise<void> {
  await using target = await open(place, directoryFlags);
  const tree = cloneTree(source, false);
  try {
    attachTree(tree, target.fd, 'none');
  } finally {
    closeSync(tree);
  }
}

/** Mounts an image read-only. The caller unmounts it. @param topLayer protected by the image. */
export async function mountImage(context: Context, topLayer: string, place: string): Promise<void> {
  const key = `mount-${newHexId()}`;
  await using lease = await openLease(context.containerd);
  const request = { snapshotter, key, parent: topLayer };
  const { mounts } = await context.containerd.snapshots.view(request, lease.options);
  try {
    const { upper, lower } = layersIn(mounts);
    if (lower.length > 0) mountOverlay(place, { lowerdir: lower }, [], mountFlags.readOnly);
    else await mountDirectory(upper, place);
  } finally {
    await context.containerd.snapshots.remove({ snapshotter, key });
  }
}

/** Opens layers as one read-only file system. @param layers top first; at least one. */
export async function openLayers(context: RunDirectory, id: string, layers: readonly string[]): Promise<RootDirectory> {
  const [only = ''] = layers;
  if (layers.length === 1) return await RootDirectory.open(only);
  return new RootDirectory(await openOverlay(context, id, { lowerdir: layers }, [], mountFlags.readOnly));
}

/**
 * Mounts an overlay, opens it, and detaches it at once. Only the handle keeps it, so a crash leaves nothing behind. There is
 * no `await` in between, so no other call can use the mount point.
 */
async function openOverlay(
  context: RunDirectory,
  id: string,
  directories: Readonly<Record<string, readonly string[]>>,
  options: readonly string[],
  flags: number,
): Promise<FileHandle> {
  const place = join(context.runDirectory, id, rootPlace);
  mkdirSync(place, { recursive: true });
  mountOverlay(place, directories, options, flags);
  let root: number | undefined;
  try {
    try {
      root = openSync(place, directoryFlags);
    } finally {
      detachMount(place);
      rmdirSync(place);
    }
    return await open(`/proc/self/fd/${root}`, directoryFlags);
  } finally {
    if (root !== undefined) closeSync(root);
  }
}

function mountOverlay(
  place: string,
  directories: Readonly<Record<string, readonly string[]>>,
  options: readonly string[],
  flags: number,
): void {
  // Short paths: mount(2) takes one page of options, and an image may have 127 layers.
  const snapshots = dirname(dirname(directories.lowerdir?.[0] ?? ''));
  const base = openSync(snapshots, directoryFlags);
  try {
    const inside = (path: string): string => `/proc/self/fd/${base}/${relative(snapshots, path)}`;
    const layout = Object.entries(directories).map(([name, paths]) => `${name}=${paths.map(inside).join(':')}`);
    mount('overlay', place, flags | mountFlags.noSetuid | mountFlags.noDevices, [...options, ...layout].join(','));
  } finally {
    closeSync(base);
  }
}
