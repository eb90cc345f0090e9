import { CommandError } from '../../base/command-error.ts';
import type { Mount } from '../../base/engine-api/index.ts';
import type { ComposeService, ComposeVolume } from '../read/schema.ts';
import type { Volume } from '../read/short-syntax.ts';
import { present, scoped, stackLabels } from './scope.ts';

type Volumes = Readonly<Record<string, ComposeVolume>>;

/** Type of a mount → the member with its options. */
const optionsOf: Readonly<Record<string, keyof Volume>> = {
  volume: 'volume',
  image: 'image',
  bind: 'bind',
  npipe: 'bind',
  tmpfs: 'tmpfs',
  cluster: 'cluster',
};

/** Converts a service's volume to a mount of the API. @throws CommandError in docker's words. */
export function mountOf(volume: Volume, stack: string, volumes: Volumes): Mount {
  check(volume);
  return present({
    Type: volume.type || 'volume',
    Target: volume.target,
    Source: sourceOf(volume, stack, volumes),
    ReadOnly: volume.read_only || undefined,
    Consistency: volume.consistency,
    ...optionsFor(volume, stack, volumes),
  });
}

function check({ type, source, ...volume }: Volume): void {
  if (!(type in optionsOf)) throw new CommandError('volume type must be volume, bind, tmpfs, npipe, or cluster');
  if (type === 'tmpfs' && source) throw new CommandError('invalid tmpfs source, source must be empty');
  if (!source && !['tmpfs', 'volume'].includes(type))
    throw new CommandError(`invalid ${type} source, source cannot be empty`);
  const alien = (['volume', 'image', 'bind', 'tmpfs', 'cluster'] as const).find(
    (group) => volume[group] && group !== optionsOf[type],
  );
  if (alien) throw new CommandError(`${alien} options are incompatible with type ${type}`);
}

function sourceOf({ type, source }: Volume, stack: string, volumes: Volumes): string | undefined {
  if (!source || !['volume', 'cluster'].includes(type) || source.startsWith('group:')) return source;
  const declared = volumes[source];
  if (!declared) throw new CommandError(`undefined volume ${JSON.stringify(source)}`);
  return declared.name ?? scoped(stack, source);
}

function optionsFor(volume: Volume, stack: string, volumes: Volumes): Mount {
  switch (volume.type) {
    case 'bind':
    case 'npipe':
      return volume.bind ? { BindOptions: bindOptions(volume.bind) } : {};
    case 'image':
      return volume.image ? { ImageOptions: present({ Subpath: volume.image.subpath }) } : {};
    case 'tmpfs':
      return volume.tmpfs ? { TmpfsOptions: present({ SizeBytes: volume.tmpfs.size, Mode: volume.tmpfs.mode }) } : {};
    case 'cluster':
      return { ClusterOptions: {} };
    default:
      return volume.source ? { VolumeOptions: volumeOptions(volume, stack, volumes[volume.source]) } : {};
  }
}

function bindOptions({ propagation, create_host_path, recursive }: NonNullable<Volume['bind']>): Mount['BindOptions'] {
  return present({
    Propagation: propagation,
    CreateMountpoint: create_host_path || undefined,
    NonRecursive: recursive === 'disabled' || undefined,
    ReadOnlyNonRecursive: recursive === 'writable' || undefined,
    ReadOnlyForceRecursive: recursive === 'readonly' || undefined,
  });
}

/** Converts `tmpfs` and `shm_size`. An entry of `volumes` or `tmpfs` at /dev/shm takes precedence, as in Docker. */
export function memoryMounts({ tmpfs = [], shm_size, volumes = [] }: ComposeService): Mount[] {
  const mounts = tmpfs.map((entry): Mount => {
    const [Target = '', options = ''] = entry.split(/:(.*)/s, 2);
    const Options = options.split(',').flatMap((option) => (option ? [option.split(/=(.*)/s, 2)] : []));
    return { Type: 'tmpfs', Target, TmpfsOptions: present({ Options }) };
  });
  const targets = [...mounts.map(({ Target }) => Target), ...volumes.map(({ target }) => target)];
  if (!shm_size || targets.some((target) => /^\/dev\/shm\/?$/.test(target ?? ''))) return mounts;
  return [...mounts, { Type: 'tmpfs', Target: '/dev/shm', TmpfsOptions: { SizeBytes: shm_size } }];
}

function volumeOptions({ volume }: Volume, stack: string, declared: ComposeVolume | undefined): Mount['VolumeOptions'] {
  const isMade = !declared?.external?.external;
  const hasDriver = declared?.driver !== undefined || declared?.driver_opts !== undefined;
  return present({
    NoCopy: volume?.nocopy || undefined,
    Subpath: volume?.subpath,
    Labels: isMade ? stackLabels(stack, declared?.labels) : undefined,
    DriverConfig: isMade && hasDriver ? present({ Name: declared.driver, Options: declared.driver_opts }) : undefined,
  });
}
