import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { dockerKeys } from './docker-keys.ts';
import { flagOf, type GivenFlags } from './flags.ts';
import { importDockerConfiguration, readSettings, reloadSettings, type Settings } from './index.ts';
import { type Key, keys } from './keys.ts';

const directory = mkdtempSync(join(tmpdir(), 'hos-configuration-'));
after(() => rmSync(directory, { recursive: true }));

/** @param given `['label', 'a=b']`, … */
function flagsOf(given: readonly (readonly [string, string])[]): GivenFlags {
  const list = (name: string): string[] => given.filter(([flag]) => flag === name).map(([, value]) => value);
  const text = (name: string): string => list(name).at(-1) ?? '';
  return { changed: (name) => list(name).length > 0, text, list, on: (name) => text(name) === 'true' };
}

function fileWith(contents: unknown): string {
  const path = join(directory, 'daemon.json');
  writeFileSync(path, typeof contents === 'string' ? contents : JSON.stringify(contents));
  return path;
}

const read = (contents: unknown, ...given: [string, string][]): Settings =>
  readSettings({ configFile: fileWith(contents), flags: flagsOf(given) });

test('file and flags are combined with the defaults', () => {
  const settings = read(
    { labels: ['a=1'], proxies: { 'no-proxy': '.lan' }, runtimes: { one: { path: '/1' } }, 'default-shm-size': '1g' },
    ['mtu', '1400'],
    ['add-runtime', 'two=/2'],
    ['default-ulimit', 'nofile=1024:2048'],
    ['default-address-pool', 'base=10.10.0.0/16,size=24'],
    ['log-opt', 'max-size=1m'],
  );
  assert.deepEqual(settings.labels, ['a=1']);
  assert.equal(settings['no-proxy'], '.lan');
  assert.equal(settings.mtu, 1400);
  assert.deepEqual(settings.runtimes, { one: { path: '/1' }, two: { path: '/2' } });
  assert.deepEqual(settings['default-ulimits'], { nofile: { Name: 'nofile', Soft: 1024, Hard: 2048 } });
  assert.deepEqual(settings['default-address-pools'], [{ base: '10.10.0.0/16', size: 24 }]);
  assert.deepEqual(settings['log-opts'], { 'max-size': '1m' });
  assert.equal(settings['default-shm-size'], 1024 ** 3);
  assert.equal(settings['data-root'], '/var/lib/skein');
});

test('errors name the file, the key, the value and the remedy', () => {
  const cases: readonly (readonly [unknown, RegExp])[] = [
    ['{', /unable to configure the daemon with file \S+daemon.json: invalid JSON/],
    ['[]', /expected an object/],
    [
      { 'registry-miror': [] },
      /don't match any configuration option: registry-miror \(did you mean "registry-mirrors"\?\)/,
    ],
    [{ log_driver: 'x' }, /did you mean "log-driver"/],
    [{ qwertyuiop: 1 }, /any configuration option: qwertyuiop$/],
    [{ 'userns-remap': 'default' }, /userns-remap is not supported: .*--user/],
    [{ iptables: false }, /iptables: only true is supported: .*found false/],
    [{ mtu: '1400' }, /mtu: expected number, received string \(found "1400"\)/],
    [{ dns: ['8.8.8'] }, /dns: 0: is not an IP address \(found \["8.8.8"\]\)/],
    [{ bip: '172.26.0.1' }, /bip: is not a subnet/],
    [{ 'registry-mirrors': ['https://a/b?c'] }, /must be a URL without user, query and fragment/],
    [{ 'default-address-pools': [{ base: '10.0.0.0/16', size: 8 }] }, /is not a pool such as/],
    [{ 'default-shm-size': 'big' }, /is not a size/],
    [{ proxies: { 'http-proxy': 'ftp://ann:secret@x' } }, /http-proxy: must be a URL.*xxxxx@x/],
  ];
  for (const [contents, message] of cases) assert.throws(() => read(contents), { code: 'InvalidArgument', message });
  assert.throws(
    () => read({}, ['default-ulimit', 'nofile=many']),
    /invalid argument "nofile=many" for --default-ulimit/,
  );
  const missing = { configFile: join(directory, 'missing.json'), flags: flagsOf([]) };
  assert.throws(() => readSettings(missing), /missing.json: ENOENT/);
});

test("dockerd's other flags are accepted if they change nothing, or refused with the reason", () => {
  read(
    {},
    ['icc', 'true'],
    ['exec-opt', 'native.cgroupdriver=cgroupfs'],
    ['feature', 'cdi'],
    ['shutdown-timeout', '9'],
  );
  assert.throws(() => read({}, ['ipv6', 'true']), /for --ipv6: only false is supported: create a network/);
  assert.throws(() => read({}, ['default-network-opt', 'a=b=c']), /--default-network-opt is not supported: give/);
});

test('a key in the file and as a flag is refused, with both values', () => {
  assert.throws(
    () => read({ labels: ['a=1'], debug: false }, ['label', 'b=2'], ['debug', 'true']),
    /specified both as a flag and in the configuration file: debug: \(from flag: true, from file: false\), labels: \(from flag: \["b=2"\], from file: \["a=1"\]\)/,
  );
});

test('a reload takes the keys that dockerd reloads, and names the others', () => {
  const source = { configFile: fileWith({ debug: false }), flags: flagsOf([]) };
  const before = readSettings(source);
  fileWith({ debug: true, mtu: 1300, 'registry-mirrors': ['https://mirror.example.com'] });
  const { settings, needRestart } = reloadSettings(source, before);
  assert.deepEqual([settings.debug, settings.mtu], [true, 1500]);
  assert.deepEqual(settings['registry-mirrors'], ['https://mirror.example.com']);
  assert.deepEqual(needRestart, ['mtu']);
});

test("dockerd's file is converted to one that works, with a note for each change", () => {
  const path = fileWith({
    'data-root': '/srv/docker',
    hosts: ['fd://', 'tcp://127.0.0.1:2375'],
    'live-restore': true,
    'userns-remap': 'default',
    'log-opts': { 'max-size': '10m' },
    proxies: { 'http-proxy': 'http://proxy:3128' },
    'storage-driver': 'btrfs',
  });
  const { text, notes } = importDockerConfiguration(path);
  assert.deepEqual(JSON.parse(text), {
    hosts: ['unix:///run/skein.sock', 'tcp://127.0.0.1:2375'],
    'log-opts': { 'max-size': '10m' },
    proxies: { 'http-proxy': 'http://proxy:3128' },
  });
  read(text);
  const remarks = ['data-root', 'hosts', 'live-restore', 'userns-remap', 'storage-driver'];
  assert.deepEqual(notes.map((note) => note.split(':')[0]).sort(), remarks.sort());
});

test('an NVIDIA runtime is imported, and no default runtime remains without its definition', () => {
  const imported = (nvidia: object): unknown => {
    const path = fileWith({ 'default-runtime': 'nvidia', runtimes: { nvidia } });
    const { text } = importDockerConfiguration(path);
    read(text);
    return JSON.parse(text);
  };
  // As `nvidia-ctk runtime configure` writes it.
  const plain = { args: [], path: 'nvidia-container-runtime' };
  assert.deepEqual(imported(plain), { 'default-runtime': 'nvidia', runtimes: { nvidia: plain } });
  assert.deepEqual(imported({ ...plain, args: ['--debug'] }), {});
});

test('every flag of dockerd has a key', () => {
  // Flags whose names differ from their keys, which end in "s".
  const help = execFileSync('dockerd', ['--help'], { encoding: 'utf8' });
  const flags = [...help.matchAll(/^ {2}(?:-\w,| {3}) --([\w-]+)/gm)].map(([, name = '']) => name);
  assert.ok(flags.length > 60, help);
  const ours = new Set(Object.values<Key>(keys).map((key) => flagOf(key).name));
  const known = (name: string): boolean =>
    ours.has(name) || [name, `${name}s`, name.replace(/y$/, 'ies')].some((key) => key in dockerKeys);
  const programs = ['config-file', 'help', 'version', 'validate'];
  assert.deepEqual(
    flags.filter((name) => !known(name) && !programs.includes(name)),
    [],
  );
});
