/** Probes for the mounts of `POST /containers/create`. A string names the probe that observes the field as well. */
import type { Probes } from './probe.ts';

/** On the host, `outer` is a shared mount, with the file system `inner` below it. */
const outer = '/run/options-outer';
const nested = [
  `mkdir -p ${outer}`,
  `mountpoint -q ${outer} || { mount --bind ${outer} ${outer} && mount --make-shared ${outer}; }`,
  `mkdir -p ${outer}/inner`,
  `mountpoint -q ${outer}/inner || mount -t tmpfs tmpfs ${outer}/inner`,
].join('; ');
const field = (name: string): string => `HostConfig.Mounts[].${name}`;
const mount = (type: string, source: string, target: string): Record<string, unknown> => ({
  [field('Type')]: type,
  [field('Source')]: source,
  [field('Target')]: target,
});
const bound = mount('bind', outer, '/outer');
const readOnly = { ...bound, [field('ReadOnly')]: true };
const write = 'for file in /outer/x /outer/inner/x; do touch $file 2>/dev/null && echo written || echo read-only; done';

export const mountProbes: Probes = {
  Volumes: { value: { '/anonymous': {} }, run: 'grep -c " /anonymous " /proc/mounts', prints: '1' },
  'HostConfig.Binds': {
    value: ['/etc/os-release:/bound-file:ro', 'options-volume:/bound-volume'],
    run: 'head -c6 /bound-file; echo; touch /bound-volume/x && ls /bound-volume',
    prints: 'PRETTY\nx',
  },
  'HostConfig.VolumesFrom': {
    value: ['options-donor:ro'],
    run: 'cat /donated/file; touch /donated/x 2>/dev/null || echo read-only',
    prints: 'a gift\nread-only',
  },
  'HostConfig.Tmpfs': {
    value: { '/quick': 'size=1m,mode=1770,uid=12' },
    run: 'grep " /quick " /proc/mounts; stat -c "%a %u" /quick',
    prints: /size=1024k[\s\S]*1770 12$/,
  },
  'HostConfig.VolumeDriver': {
    value: 'local',
    also: { 'HostConfig.Binds': ['options-driver:/driven'] },
    host: 'docker volume inspect --format {{.Driver}} options-driver',
    prints: 'local',
    group: 'set 2',
  },

  [field('Type')]: {
    value: 'bind',
    also: readOnly,
    prepare: nested,
    run: write,
    prints: 'read-only\nread-only',
    group: 'set 2',
  },
  [field('Source')]: field('Type'),
  [field('Target')]: field('Type'),
  [field('ReadOnly')]: field('Type'),
  [field('BindOptions.ReadOnlyForceRecursive')]: {
    value: true,
    also: readOnly,
    prepare: nested,
    run: write,
    prints: 'read-only\nread-only',
    group: 'set 4',
  },
  [field('BindOptions.ReadOnlyNonRecursive')]: {
    value: true,
    also: readOnly,
    prepare: nested,
    run: write,
    prints: 'read-only\nwritten',
    group: 'set 5',
  },
  [field('BindOptions.NonRecursive')]: {
    value: true,
    also: bound,
    prepare: nested,
    run: 'grep -c " /outer" /proc/mounts',
    prints: '1',
    group: 'set 6',
  },
  [field('BindOptions.Propagation')]: {
    value: 'rslave',
    also: bound,
    prepare: nested,
    host: `mkdir -p ${outer}/late; mount -t tmpfs tmpfs ${outer}/late; grep -c " /outer/late " /proc/$pid/mounts; umount ${outer}/late`,
    prints: '1',
    group: 'set 7',
  },
  [field('BindOptions.CreateMountpoint')]: {
    value: true,
    also: mount('bind', '/run/options-made', '/made'),
    host: 'ls -d /run/options-made; rmdir /run/options-made',
    prints: '/run/options-made',
    group: 'set 11',
  },
  [field('VolumeOptions.Labels')]: {
    value: { who: 'me' },
    also: {
      ...mount('volume', 'options-memory', '/memory'),
      [field('VolumeOptions.DriverConfig.Name')]: 'local',
      [field('VolumeOptions.DriverConfig.Options')]: { type: 'tmpfs', device: 'tmpfs', o: 'size=1m' },
    },
    host: 'docker volume ls -q --filter label=who=me; docker exec $id grep " /memory " /proc/mounts',
    prints: /^options-memory\ntmpfs \/memory .*size=1024k/,
    group: 'set 9',
  },
  [field('VolumeOptions.DriverConfig.Name')]: field('VolumeOptions.Labels'),
  [field('VolumeOptions.DriverConfig.Options')]: field('VolumeOptions.Labels'),
  [field('VolumeOptions.NoCopy')]: {
    value: true,
    also: mount('volume', 'options-empty', '/etc'),
    run: 'ls /etc/passwd 2>/dev/null || echo empty',
    prints: 'empty',
    group: 'set 10',
  },
  [field('VolumeOptions.Subpath')]: {
    value: 'deep/er',
    also: mount('volume', 'options-deep', '/sub'),
    prepare: 'docker run --rm -v options-deep:/v ubuntu sh -c "mkdir -p /v/deep/er; echo found > /v/deep/er/file"',
    run: 'cat /sub/file',
    prints: 'found',
    group: 'set 8',
  },
  [field('TmpfsOptions.SizeBytes')]: {
    value: 1_048_576,
    also: {
      [field('Type')]: 'tmpfs',
      [field('Target')]: '/fast',
      [field('TmpfsOptions.Mode')]: 0o750,
      [field('TmpfsOptions.Options')]: [['exec'], ['uid', '12']],
    },
    run: 'grep " /fast " /proc/mounts | grep -v noexec; stat -c "%a %u" /fast',
    prints: /size=1024k[\s\S]*750 12$/,
    group: 'set 3',
  },
  [field('TmpfsOptions.Mode')]: field('TmpfsOptions.SizeBytes'),
  [field('TmpfsOptions.Options')]: field('TmpfsOptions.SizeBytes'),
  [field('ImageOptions.Subpath')]: {
    value: 'bin',
    also: mount('image', 'ubuntu', '/image'),
    run: 'ls /image/busybox; touch /image/x 2>/dev/null || echo read-only',
    prints: '/image/busybox\nread-only',
    group: 'image mount',
  },
};

/** What users do with volumes, as commands on a host. */
export const volumeCommands: readonly { readonly what: string; readonly host: string; readonly prints: string }[] = [
  {
    what: 'docker volume rm of a bound directory',
    host: [
      'docker volume create -o type=none -o o=bind -o device=/etc options-bound',
      'docker volume rm options-bound && ls /etc/passwd',
    ].join('; '),
    prints: 'options-bound\noptions-bound\n/etc/passwd',
  },
  {
    what: 'docker cp into a container that has not run',
    host: [
      'echo hello > /run/options-file; docker create --name options-cp -v options-cp:/tmp ubuntu cat /tmp/file >/dev/null',
      'docker cp -q /run/options-file options-cp:/tmp/file; docker start -a options-cp; docker rm options-cp',
    ].join('; '),
    prints: 'hello\noptions-cp',
  },
  {
    what: 'docker volume prune',
    host: [
      'docker volume prune -f >/dev/null; docker run --name options-prune -v /anonymous ubuntu true',
      'docker rm options-prune; docker volume prune -f | grep -cE "^[0-9a-f]{64}$"; docker volume ls -q | grep -c options-cp',
    ].join('; '),
    prints: 'options-prune\n1\n1',
  },
];
