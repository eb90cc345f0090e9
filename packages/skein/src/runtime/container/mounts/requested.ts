/** Collects a container's mounts from all options that can request one, as Docker does. */
import { posix } from 'node:path';
import { newHexId, SkeinError } from '../../../base/index.ts';
import type { ContainerCreate, ContainerFile, HostConfig, MountSpec } from '../types.ts';
import { checkDriver, checkVolumeName } from './volume-driver.ts';

/** One mount of a container. Volumes have a name. */
export interface ContainerMount extends MountSpec {
  /** The options after the target of `--volume`, for `docker inspect`. */
  readonly mode?: string;
  /** A volume that was not given a name. */
  readonly anonymous?: true;
  /** Of a mount of type `image`, found when the container was created. */
  readonly image?: { readonly id: string; readonly topLayer: string };
  /** From `--tmpfs`, which `docker inspect` shows only in HostConfig. */
  readonly unlisted?: true;
}

const propagations = ['private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave'];
/** Options of `--volume`; at most one of each group (moby volume/mounts: linuxValidMountMode). */
const optionGroups: readonly (readonly string[])[] = [
  ['ro', 'rw'],
  ['z', 'Z'],
  ['nocopy'],
  ['consistent', 'cached', 'delegated'],
  propagations,
];
/** Options of a tmpfs that take a value; others are flags (moby sys/mount: validFlags). */
const tmpfsValues = ['size', 'mode', 'uid', 'gid', 'nr_inodes', 'nr_blocks', 'mpol', 'huge'];
const tmpfsFlags =
  'ro rw exec noexec suid nosuid dev nodev sync async dirsync atime noatime diratime nodiratime relatime norelatime strictatime nostrictatime'.split(
    ' ',
  );

const rejected = (message: string): SkeinError => new SkeinError('InvalidArgument', message);

/**
 * @param volumes paths of the image's and the request's anonymous volumes.
 * @param donor finds the mounts of a container in VolumesFrom.
 * @returns the container's mounts. @throws SkeinError InvalidArgument in Docker's words.
 */
export function requestedMounts(
  host: HostConfig,
  volumes: readonly string[],
  donor: (reference: string) => readonly ContainerMount[],
  { files = [] }: Pick<ContainerCreate, 'files'> = {},
): ContainerMount[] {
  const given = givenMounts(host);
  const targets = new Set(given.map(({ Target }) => Target));
  const inherited = new Map<string, ContainerMount>();
  for (const text of host.VolumesFrom ?? [])
    for (const mount of donatedMounts(text, donor)) inherited.set(mount.Target, mount);
  const taken = [...inherited.values()].filter(({ Target }) => !targets.has(Target));
  for (const file of files) requireVisible(file, given);
  const used = new Set(
    [...[...taken, ...given].map(({ Target }) => Target), ...files.map(({ path }) => path)].map(placeOf),
  );
  const anonymous = new Map(volumes.map((path) => [placeOf(path), cleanPath(path)]));
  const driver = host.VolumeDriver && { VolumeOptions: { DriverConfig: { Name: host.VolumeDriver } } };
  const own = [...anonymous].flatMap(([place, Target]): ContainerMount[] =>
    used.has(place) ? [] : [{ Type: 'volume', Target, mode: '', ...driver }],
  );
  return [...taken, ...given, ...own].map((mount) =>
    mount.Type === 'volume' && !mount.Source ? { ...mount, Source: newHexId(), anonymous: true } : mount,
  );
}

/** An image may name its volumes without the first slash. */
const placeOf = (path: string): string => posix.resolve('/', path);

/** A mount replaces a file at its path. A bind or a subpath may be another file, but a directory is never meant. */
function requireVisible(file: ContainerFile, mounts: readonly ContainerMount[]): void {
  const { path } = file;
  const what = 'tree' in file ? 'path of the project' : file.isConfig ? 'config' : 'secret';
  const { Type, VolumeOptions } = mounts.find(({ Target }) => Target === placeOf(path)) ?? {};
  if (Type === 'tmpfs' || (Type === 'volume' && !VolumeOptions?.Subpath))
    throw rejected(
      `Duplicate mount point: ${placeOf(path)} has a ${what} and a ${Type}: give one of them another target`,
    );
}

/** @returns the mounts of Binds, Tmpfs and Mounts. @throws SkeinError InvalidArgument, also for two at one path. */
export function givenMounts(host: HostConfig): ContainerMount[] {
  const mounts = [
    ...(host.Binds ?? []).map((bind) => checkedBind(bind, host.VolumeDriver ?? '')),
    ...Object.entries(host.Tmpfs ?? {}).map(([path, options]) => parseTmpfs(path, options)),
    ...host.Mounts,
  ];
  const seen = new Set<string>();
  return mounts.map((mount) => {
    validateMount(mount);
    const Target = cleanPath(mount.Target);
    if (seen.has(Target)) throw rejected(`Duplicate mount point: ${Target}`);
    seen.add(Target);
    return { ...mount, Target };
  });
}

function cleanPath(path: string): string {
  return posix.normalize(path).replace(/(?<=.)\/+$/, '');
}

/** @returns the mount with the volume that its creator has chosen in place of an anonymous one, if any. */
export async function withChosenVolume(
  requested: ContainerMount,
  { nameVolume }: Pick<ContainerCreate, 'nameVolume'>,
): Promise<ContainerMount> {
  const { anonymous, ...mount } = requested;
  const chosen = anonymous && (await nameVolume?.(mount));
  if (!chosen) return requested;
  const Labels = { ...mount.VolumeOptions?.Labels, ...chosen.labels };
  return { ...mount, Source: chosen.name, VolumeOptions: { ...mount.VolumeOptions, Labels } };
}

/** @throws SkeinError Unknown for malformed text, as dockerd does. */
function checkedBind(bind: string, driver: string): ContainerMount {
  try {
    const mount = parseBind(bind, driver);
    validateMount(mount);
    return mount;
  } catch (error) {
    if (
      !(error instanceof SkeinError) ||
      !/^invalid (volume spec|mode|mount config.*(mount path|destination))/.test(error.message)
    )
      throw error;
    const prefix = error.message.startsWith('invalid mount config') ? `invalid volume specification: '${bind}': ` : '';
    throw new SkeinError('Unknown', `${prefix}${error.message}`, { cause: error });
  }
}

/** Parses `source:target[:options]`. A source that is not a path names a volume; without one, the volume is anonymous. */
function parseBind(bind: string, driver: string): ContainerMount {
  const parts = bind.split(':');
  const [source = '', target = source, mode = ''] = parts;
  const isMode = parts.length === 2 && areOptions(target);
  if (source === '' || target === '' || parts.length > 3 || isMode)
    throw rejected(`invalid volume specification: '${bind}'`);
  if (!areOptions(mode)) throw rejected(`invalid mode: ${mode}`);
  const misplaced = (type: string, options: string, remedy: string): SkeinError =>
    rejected(
      `invalid volume specification: '${bind}': invalid mount config for type "${type}": field ${options} must not be specified: ${remedy}`,
    );
  const words = mode.split(',');
  const ReadOnly = words.includes('ro');
  const Source = parts.length === 1 ? '' : source;
  const Propagation = words.find((word) => propagations.includes(word));
  if (Source.startsWith('/')) {
    if (words.includes('nocopy')) throw misplaced('bind', 'VolumeOptions', 'nocopy is for volumes only');
    const BindOptions = { CreateMountpoint: true, ...(Propagation !== undefined && { Propagation }) };
    return { Type: 'bind', Source, Target: target, ReadOnly, BindOptions, mode };
  }
  if (Propagation !== undefined) throw misplaced('volume', 'BindOptions', `${Propagation} is for bind mounts only`);
  const VolumeOptions = {
    ...(words.includes('nocopy') && { NoCopy: true }),
    ...(driver !== '' && { DriverConfig: { Name: driver } }),
  };
  return { Type: 'volume', Source, Target: target, ReadOnly, VolumeOptions, ...(mode !== '' && { mode }) };
}

function areOptions(mode: string): boolean {
  if (mode === '') return true;
  const groups = mode.split(',').map((word) => optionGroups.findIndex((group) => group.includes(word)));
  return !groups.includes(-1) && new Set(groups).size === groups.length;
}

/** Parses `--tmpfs path:size=64m,mode=1770`. */
function parseTmpfs(path: string, options: string): ContainerMount {
  const Options = options
    .split(',')
    .filter((option) => !['', 'defaults'].includes(option))
    .map((option) => option.split(/=(.*)/s, 2));
  return { Type: 'tmpfs', Target: path, TmpfsOptions: { Options }, unlisted: true };
}

/** Parses `container[:ro|rw]`. */
function donatedMounts(text: string, donor: (reference: string) => readonly ContainerMount[]): ContainerMount[] {
  if (text === '') throw rejected('volumes-from specification cannot be an empty string');
  const [reference = '', mode = ''] = text.split(/:(.*)/s);
  const words = mode.split(',');
  if (!areOptions(mode) || words.some((word) => word === 'nocopy' || propagations.includes(word)))
    throw rejected(`invalid mode: ${mode}`);
  return donor(reference)
    .filter(({ unlisted }) => !unlisted)
    .map((mount) => ({ ...mount, ReadOnly: mount.ReadOnly || words.includes('ro') }));
}

/** @throws SkeinError InvalidArgument in Docker's words. */
function validateMount(mount: ContainerMount): void {
  const { Type, Source, Target, BindOptions, VolumeOptions, TmpfsOptions, ImageOptions } = mount;
  const invalid = (why: string): SkeinError =>
    rejected(mount.unlisted ? why : `invalid mount config for type "${Type}": ${why}`);
  if (Target === '') throw invalid('field Target must not be empty');
  if (!Target.startsWith('/')) throw invalid(`invalid mount path: '${Target}' mount path must be absolute`);
  if (cleanPath(Target) === '/') throw invalid("invalid specification: destination can't be '/'");
  const misplaced = (options: string) => rejected(`${options} must not be specified on mount type "${Type}"`);
  if (Type !== 'volume' && VolumeOptions) throw misplaced('VolumeOptions');
  if (Type !== 'bind' && BindOptions) throw misplaced('BindOptions');
  if (Type !== 'tmpfs' && TmpfsOptions) throw misplaced('TmpfsOptions');
  if (Type !== 'image' && ImageOptions) throw invalid('field ImageOptions must not be specified');
  if (Type === 'image' && !Source) throw invalid('field Source must not be empty');
  const subpath = VolumeOptions?.Subpath ?? ImageOptions?.Subpath ?? '';
  if (subpath.startsWith('/') || subpath.split('/').includes('..'))
    throw invalid(`subpath must be a relative path within the ${Type}: ${subpath}`);
  if (Type === 'bind') validateBind(mount, invalid);
  if (Type === 'volume') validateVolume(mount, invalid);
  if (Type === 'tmpfs') validateTmpfs(mount, invalid);
}

type Invalid = (why: string) => SkeinError;

function validateBind({ Source, ReadOnly, BindOptions = {} }: MountSpec, invalid: Invalid): void {
  if (!Source) throw invalid('field Source must not be empty');
  if (!Source.startsWith('/')) throw invalid(`invalid mount path: '${Source}' mount path must be absolute`);
  const { Propagation, ReadOnlyForceRecursive, ReadOnlyNonRecursive, NonRecursive } = BindOptions;
  if (Propagation && !propagations.includes(Propagation)) throw invalid(`invalid propagation mode: ${Propagation}`);
  if ((ReadOnlyForceRecursive || ReadOnlyNonRecursive) && !ReadOnly)
    throw invalid('ReadOnlyForceRecursive and ReadOnlyNonRecursive need ReadOnly');
  if (ReadOnlyForceRecursive && (ReadOnlyNonRecursive || NonRecursive))
    throw invalid('ReadOnlyForceRecursive conflicts with NonRecursive and ReadOnlyNonRecursive');
}

function validateVolume({ Source, VolumeOptions = {} }: MountSpec, invalid: Invalid): void {
  const { Subpath = '', DriverConfig } = VolumeOptions;
  if (Source) checkVolumeName(Source);
  if (Subpath !== '' && !Source) throw invalid('must not set Subpath when using anonymous volumes');
  checkDriver(DriverConfig?.Name ?? '', DriverConfig?.Options ?? {}, Source);
}

function validateTmpfs({ Source, TmpfsOptions = {} }: MountSpec, invalid: Invalid): void {
  if (Source) throw invalid('field Source must not be specified');
  for (const [name = '', value] of TmpfsOptions.Options ?? [])
    if (!(value === undefined ? tmpfsFlags : tmpfsValues).includes(name))
      throw invalid(`invalid option: ${value === undefined ? name : `${name}=${value}`}`);
}
