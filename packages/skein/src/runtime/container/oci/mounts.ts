/** The mounts of a container: Docker's defaults, its files in /etc, and those that the user requested. */
import { join } from 'node:path';
import { invalid } from '../../../base/index.ts';
import type { ContainerMount } from '../mounts/requested.ts';
import type { HostConfig, MountPoint } from '../types.ts';
import { securityOptions } from './security.ts';
import type { OciMount } from './types.ts';

/** moby daemon/pkg/oci defaults.go: DefaultLinuxSpec. `gid=5` is tty. Privileged containers can write to /sys. */
function defaultMounts(host: HostConfig, sharedMemory: string | undefined): OciMount[] {
  const { ShmSize, Privileged, IpcMode, SecurityOpt } = host;
  const secure = ['nosuid', 'noexec', 'nodev'];
  const access = Privileged ? 'rw' : 'ro';
  const special = (destination: string, type: string, options: string[], source = type): OciMount => ({
    destination,
    type,
    source,
    options,
  });
  return [
    special('/proc', 'proc', secure),
    special('/dev', 'tmpfs', ['nosuid', 'strictatime', 'mode=755', 'size=65536k']),
    special('/dev/pts', 'devpts', ['nosuid', 'noexec', 'newinstance', 'ptmxmode=0666', 'mode=0620', 'gid=5']),
    special('/sys', 'sysfs', [...secure, access]),
    special('/sys/fs/cgroup', 'cgroup', [securityOptions(SecurityOpt).writableCgroups ? 'rw' : access, ...secure]),
    special('/dev/mqueue', 'mqueue', secure),
    ...(IpcMode === 'none' ? [] : [devShm()]),
  ];

  function devShm(): OciMount {
    const shared = IpcMode === 'host' ? '/dev/shm' : sharedMemory;
    return shared !== undefined
      ? bind(shared, '/dev/shm', ['rprivate'])
      : special('/dev/shm', 'tmpfs', [...secure, 'mode=1777', `size=${ShmSize}`], 'shm');
  }
}

const bind = (source: string, destination: string, options: string[]): OciMount => ({
  destination,
  type: 'bind',
  source,
  options: ['rbind', ...options],
});

/** How the mounts find their sources. */
export interface MountSettings {
  readonly sourceOf: (mount: ContainerMount) => string;
  /** Whether runc and the kernel can make the mounts below a read-only mount read-only. */
  readonly recursiveReadOnly: boolean;
}

/** Converts a user's mount to the OCI format. @throws SkeinError if it must be recursively read-only, but cannot. */
function userMount(mount: ContainerMount, settings: MountSettings): OciMount {
  const { Type, Target: destination, BindOptions = {} } = mount;
  if (Type === 'tmpfs') return { destination, type: 'tmpfs', source: 'tmpfs', options: tmpfsOptions(mount) };
  const propagation = BindOptions.Propagation || 'rprivate';
  const kind = BindOptions.NonRecursive ? 'bind' : 'rbind';
  const options = [kind, access(mount, settings), propagation];
  return { destination, type: 'bind', source: settings.sourceOf(mount), options };
}

function access(mount: ContainerMount, { recursiveReadOnly }: MountSettings): string {
  const { Type, ReadOnly, Target, BindOptions = {} } = mount;
  if (Type === 'image') return 'ro';
  if (!ReadOnly) return 'rw';
  if (BindOptions.ReadOnlyForceRecursive && !recursiveReadOnly)
    throw invalid(`${Target} cannot be mounted recursively read-only: that needs Linux 5.12 and runc 1.1`);
  return recursiveReadOnly && !BindOptions.ReadOnlyNonRecursive && !BindOptions.NonRecursive ? 'rro' : 'ro';
}

function tmpfsOptions({ ReadOnly, TmpfsOptions = {} }: ContainerMount): string[] {
  const { SizeBytes, Mode, Options = [] } = TmpfsOptions;
  const options = ['noexec', 'nosuid', 'nodev', ReadOnly ? 'ro' : 'rw'];
  if (SizeBytes) options.push(`size=${SizeBytes}`);
  if (Mode) options.push(`mode=${Mode.toString(8)}`);
  return [...options, ...Options.map((option) => option.join('='))];
}

/** @returns the directory with a volume's contents. */
export function volumePath(volumeDirectory: string, name: string): string {
  return join(volumeDirectory, name, '_data');
}

const depth = (path: string): number => path.split('/').filter(Boolean).length;

interface WantedMounts extends MountSettings {
  readonly hostConfig: HostConfig;
  /** The user's. */
  readonly mounts: readonly ContainerMount[];
  /** /dev/shm of a container that shares it. */
  readonly sharedMemory: string | undefined;
  /** Host path → path inside, for files such as /etc/hosts. */
  readonly etc: ReadonlyMap<string, string>;
  /** Host path → path inside, read-only. */
  readonly files: ReadonlyMap<string, string>;
}

/** @returns all mounts, outer ones first. A user's mount replaces a default one at the same path. */
export function containerMounts(wanted: WantedMounts): OciMount[] {
  const replaced = new Set(wanted.mounts.map(({ Target }) => Target));
  const defaults = defaultMounts(wanted.hostConfig, wanted.sharedMemory);
  return [...defaults.filter((mount) => !replaced.has(mount.destination)), ...addedMounts(wanted)];
}

/** @returns the mounts of the user and the daemon, outer ones first. */
export function addedMounts(wanted: WantedMounts): OciMount[] {
  const own = wanted.mounts.map((mount) => userMount(mount, wanted));
  const etcAccess = wanted.hostConfig.ReadonlyRootfs ? 'ro' : 'rw';
  const etc = [...wanted.etc].map(([source, target]) => bind(source, target, [etcAccess, 'rprivate']));
  const files = [...wanted.files].map(([source, target]) => bind(source, target, ['ro', 'rprivate']));
  const replaced = new Set(own.map((mount) => mount.destination));
  const added = [...etc, ...own, ...files].filter((mount) => own.includes(mount) || !replaced.has(mount.destination));
  return inMountOrder(added);
}

export const inMountOrder = (mounts: readonly OciMount[]): OciMount[] =>
  mounts.toSorted((a, b) => depth(a.destination) - depth(b.destination));

/** moby daemon: setBindModeIfNull. An image's own volumes have no mode. */
const volumeMode = 'z';

/** @returns a mount as `docker inspect` shows it. */
export function mountPoint(mount: ContainerMount, volumeDirectory: string): MountPoint {
  const Mode = mount.mode ?? (mount.Type === 'volume' ? volumeMode : '');
  const base = { Destination: mount.Target, Mode, RW: !mount.ReadOnly };
  if (mount.Type === 'tmpfs') return { Type: 'tmpfs', Source: '', ...base, Propagation: '' };
  if (mount.Type === 'bind') {
    return {
      Type: 'bind',
      Source: mount.Source ?? '',
      ...base,
      Propagation: mount.BindOptions?.Propagation || 'rprivate',
    };
  }
  const name = mount.Source ?? '';
  if (mount.Type === 'image')
    return { Type: 'image', Name: name, Source: mount.image?.id ?? '', ...base, RW: false, Propagation: '' };
  const volume = { Type: 'volume', Name: name, Source: volumePath(volumeDirectory, name), Driver: 'local' };
  return { ...volume, ...base, Propagation: '' };
}
