import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultHostConfig } from '../testing/containers.ts';
import type { ContainerConfig, HostConfig } from '../types.ts';
import { availableCapabilities, containerCapabilities, defaultCapabilities } from './capabilities.ts';
import { deviceRule, givenDevices } from './devices.ts';
import { containerMounts } from './mounts.ts';
import { commandOf, environmentOf, mergeConfig } from './process.ts';
import { resourcesOf } from './resources.ts';
import { defaultSeccomp } from './seccomp.ts';
import { securityOptions } from './security.ts';
import { type KernelLimits, limitWarnings } from './supported-limits.ts';
import { resolveUser } from './user.ts';

const own = (more: Partial<ContainerConfig>): ContainerConfig => ({
  Hostname: 'h',
  User: '',
  Cmd: null,
  Entrypoint: null,
  Env: [],
  WorkingDir: '',
  Image: 'i',
  Labels: {},
  Tty: false,
  OpenStdin: false,
  ...more,
});
const image = {
  Entrypoint: ['/entry'],
  Cmd: ['default'],
  Env: ['A=image', 'B=image'],
  Labels: { l: 'image', m: 'image' },
};

const rules: [string, Partial<ContainerConfig>, string[]][] = [
  ['the image’s entrypoint and command', {}, ['/entry', 'default']],
  ['a command replaces the image’s', { Cmd: ['own'] }, ['/entry', 'own']],
  ['an entrypoint drops the image’s command', { Entrypoint: ['/own'] }, ['/own']],
  ['both', { Entrypoint: ['/own'], Cmd: ['arg'] }, ['/own', 'arg']],
  ['an empty entrypoint clears the image’s', { Entrypoint: [''], Cmd: ['own'] }, ['own']],
];
for (const [name, config, command] of rules) {
  test(`entrypoint: ${name}`, () => assert.deepEqual(commandOf(mergeConfig(own(config), image)), command));
}

test('a missing command is rejected', () => {
  assert.throws(() => commandOf(mergeConfig(own({}), {})), /no command specified/);
  assert.throws(() => commandOf(mergeConfig(own({ Entrypoint: [''] }), image)), /no command specified/);
});

test('the container’s environment and labels override the image’s', () => {
  const merged = mergeConfig(own({ Env: ['A=own'], Labels: { l: 'own' } }), image);
  assert.deepEqual(merged.Env, ['A=own', 'B=image']);
  assert.deepEqual(merged.Labels, { l: 'own', m: 'image' });
  const env = environmentOf({ hostname: 'h', tty: true, env: ['PATH=/x', 'A=1', 'HOSTNAME'] });
  assert.deepEqual(env, ['PATH=/x', 'TERM=xterm', 'A=1']);
});

test('users are found by name, number and group', () => {
  const files = { passwd: 'root:x:0:0::/root:\nu:x:5:6::/home/u:\n', group: 'g:x:6:\nmore:x:7:u,other\nadd:x:8:\n' };
  const resolve = (user: string, add: string[] = []): unknown => resolveUser(user, files, add);
  assert.deepEqual(resolve(''), { uid: 0, gid: 0, additionalGids: [0], home: '/root' });
  assert.deepEqual(resolve('u'), { uid: 5, gid: 6, additionalGids: [6, 7], home: '/home/u' });
  assert.deepEqual(resolve('5', ['add']), { uid: 5, gid: 6, additionalGids: [6, 7, 8], home: '/home/u' });
  assert.deepEqual(resolve('u:more'), { uid: 5, gid: 7, additionalGids: [7], home: '/home/u' });
  assert.deepEqual(resolve('99:98'), { uid: 99, gid: 98, additionalGids: [98], home: '/' });
  assert.throws(() => resolve('nobody'), /unable to find user nobody: no matching entries in passwd file/);
  assert.throws(() => resolve('u:none'), /unable to find group none: no matching entries in group file/);
  assert.throws(() => resolve('4294967295'), /uids and gids must be in range/);
});

test('capabilities are added and dropped by Docker’s rules', () => {
  assert.deepEqual(containerCapabilities([], []), defaultCapabilities);
  assert.deepEqual(containerCapabilities(['chown', 'CAP_NET_ADMIN'], ['ALL']), ['CAP_CHOWN', 'CAP_NET_ADMIN']);
  const available = availableCapabilities();
  assert.deepEqual(
    containerCapabilities(['ALL'], ['SYS_ADMIN']),
    available.filter((name) => name !== 'CAP_SYS_ADMIN'),
  );
  assert.ok(!containerCapabilities([], ['NET_RAW']).includes('CAP_NET_RAW'));
  assert.throws(() => containerCapabilities(['FLY'], []), /invalid CapAdd: unknown capability: "CAP_FLY"/);
});

test('seccomp allows more with a capability, and no new namespaces without', () => {
  const namesOf = (capabilities: string[]): Set<string> =>
    new Set(
      defaultSeccomp(capabilities, 'x64')
        .syscalls.filter((rule) => rule.action === 'SCMP_ACT_ALLOW' && !rule.args)
        .flatMap((rule) => rule.names),
    );
  const plain = namesOf([...defaultCapabilities]);
  for (const name of ['read', 'execve', 'futex', 'ptrace', 'arch_prctl', 'chroot', 'statx'])
    assert.ok(plain.has(name), name);
  for (const name of ['mount', 'bpf', 'reboot', 'init_module', 'keyctl', 'unshare', 'clone', 'clone3'])
    assert.ok(!plain.has(name), name);
  assert.ok(namesOf(['CAP_SYS_ADMIN']).has('mount'));
  const { syscalls } = defaultSeccomp([], 'x64');
  assert.ok(syscalls.some(({ names, errnoRet }) => names[0] === 'clone3' && errnoRet === 38));
});

const everyLimit: KernelLimits = {
  memory: true,
  swap: true,
  reservation: true,
  swappiness: true,
  oomKillDisable: true,
  pids: true,
  cpu: true,
  cpuset: true,
};

test('limits become cgroup resources', () => {
  const host = { ...defaultHostConfig, Memory: 100, MemoryReservation: 50, NanoCpus: 1.5e9, PidsLimit: -1 };
  const { memory, cpu, pids } = resourcesOf(host, everyLimit);
  assert.deepEqual(memory, { limit: 100, swap: 200, reservation: 50 });
  assert.deepEqual(cpu, { period: 100_000, quota: 150_000 });
  assert.deepEqual(pids, { limit: -1 });
});

test('limits that the kernel does not support are discarded, with a warning for each', () => {
  const host = { ...defaultHostConfig, Memory: 100, MemoryReservation: 50, CpuShares: 512, PidsLimit: 7 };
  assert.deepEqual(limitWarnings(host, everyLimit), []);
  const some = { ...everyLimit, swap: false, reservation: false };
  assert.deepEqual(resourcesOf(host, some), { memory: { limit: 100 }, cpu: { shares: 512 }, pids: { limit: 7 } });
  assert.deepEqual(limitWarnings(host, some), [
    'Your kernel does not support swap limit capabilities or the cgroup is not mounted. Memory limited without swap.',
    'Your kernel does not support memory soft limit capabilities or the cgroup is not mounted. Limitation discarded.',
  ]);
  const none = { ...some, memory: false, cpu: false, pids: false };
  assert.deepEqual(resourcesOf(host, none), {});
  assert.equal(limitWarnings(host, none).length, 4);
});

test('devices are looked up on the host, and cgroup rules are parsed', async () => {
  const asked = (more: Partial<HostConfig>) => givenDevices({ ...defaultHostConfig, ...more });
  const mapping = { PathOnHost: '/dev/null', PathInContainer: '/dev/nothing', CgroupPermissions: 'r' };
  const { devices, rules } = await asked({ Devices: [mapping], DeviceCgroupRules: ['c 10:* rw'] });
  assert.deepEqual(devices, [{ path: '/dev/nothing', type: 'c', major: 1, minor: 3, fileMode: 0o666, uid: 0, gid: 0 }]);
  assert.deepEqual(rules[0], { allow: false, access: 'rwm' });
  assert.deepEqual(rules.slice(-2), [
    { allow: true, type: 'c', major: 1, minor: 3, access: 'r' },
    { allow: true, type: 'c', major: 10, access: 'rw' },
  ]);
  const all = await asked({ Privileged: true });
  assert.deepEqual(all.rules, [{ allow: true, access: 'rwm' }]);
  assert.ok(all.devices.some(({ path }) => path === '/dev/full'));
  assert.ok(!all.devices.some(({ path }) => /^\/dev\/(pts|shm|console)/.test(path)));
  const gathering =
    /^error gathering device information while adding custom device "\/(dev\/no|etc\/hosts)": (no such|not a)/;
  for (const PathOnHost of ['/dev/no', '/etc/hosts'])
    await assert.rejects(asked({ Devices: [{ ...mapping, PathOnHost }] }), { message: gathering });
  assert.throws(() => deviceRule('c 1 rw'), { message: "invalid device cgroup rule format: 'c 1 rw'" });
});

test('a user’s mount replaces a default one; outer mounts come first', () => {
  const mounts = containerMounts({
    hostConfig: defaultHostConfig,
    mounts: [
      { Type: 'tmpfs', Target: '/a/b/c' },
      { Type: 'bind', Source: '/s', Target: '/a', ReadOnly: true },
      { Type: 'tmpfs', Target: '/dev/shm' },
    ],
    etc: new Map([['/host/hosts', '/etc/hosts']]),
    files: new Map(),
    sharedMemory: undefined,
    sourceOf: ({ Source = '' }) => Source,
    recursiveReadOnly: true,
  });
  const targets = mounts.map(({ destination }) => destination);
  assert.equal(targets.filter((target) => target === '/dev/shm').length, 1);
  assert.ok(targets.indexOf('/a') < targets.indexOf('/a/b/c'));
  assert.deepEqual(mounts.find(({ destination }) => destination === '/a')?.options, ['rbind', 'rro', 'rprivate']);
});

test('invalid security options are rejected in Docker’s words', () => {
  assert.deepEqual(securityOptions(['no-new-privileges', 'seccomp=unconfined']), {
    seccomp: 'unconfined',
    noNewPrivileges: true,
  });
  assert.throws(() => securityOptions(['seccomp=x']), /invalid --security-opt/);
});
