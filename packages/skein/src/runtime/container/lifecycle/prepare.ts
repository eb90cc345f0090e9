/** Prepares a container for its start: files in /etc, snapshot, containerd record and specification. */
import { constants, mkdir, open, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { errorText, ifCode, invalid, SkeinError } from '../../../base/index.ts';
import { skeinLabels } from '../../../base/labels/index.ts';
import { isAlreadyExists, snapshotter, unlessNotFound } from '../../containerd/client.ts';
import type { Shim } from '../../containerd/shim-groups.ts';
import { type Context, cgroupOf } from '../context.ts';
import { readAccounts } from '../files/accounts.ts';
import { openStoppedRoot } from '../files/container-root.ts';
import { at } from '../files/root-directory.ts';
import { hasRecursiveReadOnly } from '../host.ts';
import { mountSharedMemory, mountsBelow, sharedMemoryPlace, unmount } from '../mounts/mounts.ts';
import { checkPropagation, followingDaemon, rootPropagation } from '../mounts/propagation.ts';
import type { MountSources } from '../mounts/sources.ts';
import { withCdiDevices } from '../oci/cdi.ts';
import { givenDevices } from '../oci/devices.ts';
import { grantRealtime } from '../oci/kernel-limits.ts';
import { containerMounts } from '../oci/mounts.ts';
import { blockIoOf } from '../oci/resources.ts';
import { containerSpec, type JoinedNamespaces } from '../oci/spec.ts';
import type { OciSpec } from '../oci/types.ts';
import { resolveUser } from '../oci/user.ts';
import type { ContainerRecord } from '../state.ts';
import type { MountSpec } from '../types.ts';
import { userFiles } from '../user-paths/index.ts';
import { giveToUser } from './given-files.ts';
import { findInit, initPath } from './init.ts';

export const runtimeName = 'io.containerd.runc.v2';
/** Of `--pid` and `--ipc`: the rest is a container's ID. */
export const joinPrefix = 'container:';
export const specType = 'types.containerd.io/opencontainers/runtime-spec/1/Spec';
const idLabel = skeinLabels.container.key;

/** Files of the container itself: path inside → name in its directory. */
const etcFiles = new Map([
  ['/etc/resolv.conf', 'resolv.conf'],
  ['/etc/hostname', 'hostname'],
  ['/etc/hosts', 'hosts'],
]);

/** Writes hostname, hosts and resolv.conf into the container's directory. */
export async function writeEtcFiles(
  directory: string,
  contents: { hostname: string; hosts: string; resolvConf: string },
): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o710 });
  const files = { hostname: `${contents.hostname}\n`, hosts: contents.hosts, 'resolv.conf': contents.resolvConf };
  for (const [name, text] of Object.entries(files)) await overwrite(join(directory, name), Buffer.from(text));
}

/** A running container has the file mounted, so it cannot be replaced. It is never empty: a lookup would fail in that moment. */
async function overwrite(path: string, content: Buffer): Promise<void> {
  await using file = await open(path, constants.O_WRONLY | constants.O_CREAT, 0o644);
  await file.writeFile(content);
  await file.truncate(content.length);
}

/**
 * Creates what Docker puts into every root file system: an empty /.dockerenv, by which programs recognize a container, and
 * /etc/mtab (moby daemon/initlayer/setup_unix.go). Safe to repeat.
 */
async function markRoot(context: Context, id: string): Promise<void> {
  await using root = await openStoppedRoot(context, id, { writable: true });
  await using top = await root.directory('/');
  await using etc = await root.directory('/etc', { make: true });

  await writeFile(at(top, '.dockerenv'), '', { flag: 'wx', mode: 0o755 }).catch(ifCode('EEXIST'));
  await symlink('/proc/mounts', at(etc, 'mtab')).catch(ifCode('EEXIST'));
}

/** Waits of 100 ms, 200 ms and so on for copies of mounts that another container's file tree has for a moment. */
const removalRetries = 8;

/** Removes the container's run directory with everything that is mounted there. Safe to repeat. */
export async function removeRunDirectory(runDirectory: string): Promise<void> {
  for (const place of await mountsBelow(runDirectory)) await unmount(place);
  await rm(runDirectory, { recursive: true, force: true, maxRetries: removalRetries });
}

/**
 * Creates the container's file system, and the containerd record that protects it from garbage collection. Safe to repeat.
 */
export async function prepareContainer(context: Context, record: ContainerRecord, topLayer: string): Promise<void> {
  const container = {
    id: record.id,
    labels: { [idLabel]: record.name },
    image: record.config.Image,
    runtime: { name: runtimeName },
    spec: { typeUrl: specType, value: Buffer.from('{}') },
    snapshotter,
    snapshotKey: record.id,
  };
  // The record comes first, because it protects the snapshot from garbage collection.
  const create = async (): Promise<void> => {
    await context.containerd.containers.create({ container });
    await context.roots.create(record.id, topLayer);
  };
  await create().catch(async (error: unknown) => {
    if (!isAlreadyExists(error)) throw error;
    await discardContainer(context, record.id);
    await create();
  });
  await markRoot(context, record.id);
}

/** Removes the containerd record and the file system. Safe to repeat. */
export async function discardContainer(context: Context, id: string): Promise<void> {
  await unlessNotFound(context.containerd.containers.delete({ id }));
  await context.roots.remove(id);
}

/** Checks or creates the source of a bind. @returns its path without links. @throws SkeinError InvalidArgument in Docker's words. */
export async function checkBindSource(mount: MountSpec): Promise<string> {
  const { Source = '', BindOptions } = mount;
  const find = () =>
    userFiles.resolve(Source).catch((error: unknown) => {
      throw error instanceof SkeinError
        ? error
        : invalid(`invalid mount config for type "bind": ${errorText(error)}`, error);
    });
  let found = await find();
  if (!found && BindOptions?.CreateMountpoint) {
    await userFiles.makeDirectory(Source);
    found = await find();
  }
  if (!found) throw invalid(`invalid mount config for type "bind": bind source path does not exist: ${Source}`);
  await checkPropagation(mount, found);
  return found;
}

/** Checks the sources of the container's binds. @returns its mounts with the propagation that they get on this host. */
export async function effectiveMounts(context: Context, record: ContainerRecord): Promise<ContainerRecord['mounts']> {
  const directories = [dirname(context.volumeDirectory), context.runDirectory];
  const own = await Promise.all(directories.map((path) => realpath(path)));
  const mounts: ContainerRecord['mounts'] = [];
  for (const mount of record.mounts)
    mounts.push(mount.Type === 'bind' ? await followingDaemon(mount, await checkBindSource(mount), own) : mount);
  return mounts;
}

/** Computes the OCI specification and stores it in containerd. */
export async function writeSpec(
  context: Context,
  record: ContainerRecord,
  shim: Shim,
  sources: MountSources,
): Promise<void> {
  const spec = await buildSpec(
    context,
    { ...record, mounts: await effectiveMounts(context, record) },
    shim.group,
    sources,
  );
  await context.containerd.containers.update({
    container: { id: record.id, spec: { typeUrl: specType, value: Buffer.from(JSON.stringify(spec)) } },
    updateMask: { paths: ['spec'] },
  });
}

async function buildSpec(
  context: Context,
  record: ContainerRecord,
  shimGroup: string,
  sources: MountSources,
): Promise<OciSpec> {
  await using root = await openStoppedRoot(context, record.id, { writable: false });
  const user = resolveUser(record.config.User, await readAccounts(root), record.hostConfig.GroupAdd);
  await giveToUser(record.files, user);
  await grantRealtime(cgroupOf(context, record), record.hostConfig);
  const spec = containerSpec({
    config: record.config,
    hostConfig: record.hostConfig,
    user,
    devices: await givenDevices(record.hostConfig),
    mounts: containerMounts(await wantedMounts(context, record, sources)),
    networkNamespace: record.networkNamespace,
    shimGroup,
    cgroupsPath: cgroupOf(context, record),
    cgroupVersion: context.cgroupVersion,
    kernel: context.kernel,
    blockIo: await blockIoOf(record.hostConfig),
    joined: await joinedNamespaces(context, record),
  });
  const rootfsPropagation = rootPropagation(record.mounts);
  const own = {
    ...spec,
    process: { ...spec.process, apparmorProfile: record.appArmorProfile },
    linux: { ...spec.linux, ...(rootfsPropagation && { rootfsPropagation }) },
  };
  return await withCdiDevices(own, record.hostConfig, context.defaults().cdiDirectories);
}

/** @returns what the container's mounts are made from, except the runtime's own. */
export async function wantedMounts(
  context: Context,
  record: ContainerRecord,
  sources: MountSources,
): Promise<Parameters<typeof containerMounts>[0]> {
  const directory = context.store.directoryOf(record.id);
  return {
    hostConfig: record.hostConfig,
    mounts: record.mounts,
    etc: new Map([...etcFiles].map(([path, name]) => [join(directory, name), path])),
    files: new Map([...record.files.map(({ path, source }) => [source, path] as const), ...initFile(record)]),
    sharedMemory: await sharedMemoryOf(context, record),
    sourceOf: (mount) => sources.pathOf(mount),
    recursiveReadOnly: await hasRecursiveReadOnly(),
  };
}

async function joinedNamespaces(context: Context, { hostConfig }: ContainerRecord): Promise<JoinedNamespaces> {
  const pathOf = async (mode: string | undefined, type: string): Promise<string | undefined> => {
    if (!mode?.startsWith(joinPrefix)) return undefined;
    return `/proc/${await context.store.processOf(mode.slice(joinPrefix.length))}/ns/${type}`;
  };
  return { pid: await pathOf(hostConfig.PidMode, 'pid'), ipc: await pathOf(hostConfig.IpcMode, 'ipc') };
}

/** @returns the directory that several containers have as /dev/shm; undefined for a container with its own. */
async function sharedMemoryOf(context: Context, { id, hostConfig }: ContainerRecord): Promise<string | undefined> {
  const { IpcMode = '', ShmSize } = hostConfig;
  const placeOf = (owner: string): string => join(context.runDirectory, owner, sharedMemoryPlace);
  if (IpcMode.startsWith(joinPrefix)) return placeOf(IpcMode.slice(joinPrefix.length));
  if (IpcMode !== 'shareable') return undefined;
  await mountSharedMemory(placeOf(id), ShmSize);
  return placeOf(id);
}

/** The init binary is mounted read-only, as in dockerd. */
function initFile({ hostConfig }: ContainerRecord): [source: string, path: string][] {
  const binary = hostConfig.Init ? findInit() : undefined;
  return binary === undefined ? [] : [[binary, initPath]];
}
