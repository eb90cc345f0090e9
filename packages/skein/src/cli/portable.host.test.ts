/** The client as npm installs it on another system. Only the name of the system is faked. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { globSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { after, before, test } from 'node:test';
import { build } from 'esbuild';
import { groups } from './tree.ts';

const source = resolve(import.meta.dirname, '../..');
const home = mkdtempSync(join(tmpdir(), 'skein-portable-'));
const programs = join(home, 'programs');
const launcher = join(home, 'prefix/bin/skein');
after(() => rmSync(home, { recursive: true }));

const preload = (code: string): string => `--import=data:text/javascript,${encodeURIComponent(code)}`;
const system = (name: string): string => preload(`Object.defineProperty(process, 'platform', { value: '${name}' })`);
const oldNode = preload(`Object.defineProperty(process.versions, 'node', { value: '18.20.4' })`);

before(() => {
  mkdirSync(programs);
  symlinkSync(process.execPath, join(programs, 'node'));
  const npm = (options: string, ...words: string[]): string => {
    const env = { PATH: `${programs}:${process.env.PATH}`, HOME: home, NODE_OPTIONS: options };
    return execFileSync('npm', ['--offline', '--loglevel=error', ...words], { cwd: home, env, encoding: 'utf8' });
  };
  const tarball = npm('', 'pack', source).trim();
  npm(system('darwin'), 'install', '--global', '--prefix', 'prefix', tarball);
});

/** Runs the installed command on a machine whose shell is gone. */
function skein(options: string, ...words: string[]): string {
  const script = `mount --bind /dev/null /bin/sh; PATH=${programs} exec "$@" 2>&1`;
  const env = { PATH: process.env.PATH, HOME: home, NODE_OPTIONS: options };
  const command = ['--mount', 'sh', '-ec', script, 'sh', launcher, ...words];
  const { status, stdout } = spawnSync('unshare', command, { cwd: home, env, encoding: 'utf8' });
  return `${status} ${stdout}`;
}

test('no command imports native code, not even later', async () => {
  const { metafile } = await build({
    entryPoints: [join(import.meta.dirname, 'index.ts')],
    bundle: true,
    platform: 'node',
    format: 'esm',
    conditions: ['source'],
    external: ['koffi'],
    metafile: true,
    write: false,
  });
  /** For each file, the shortest chain of imports that leads to it. */
  const chains = new Map(Object.values(metafile.outputs).map(({ entryPoint = '' }) => [entryPoint, entryPoint]));
  for (const [file, chain] of chains)
    for (const { path } of metafile.inputs[file]?.imports ?? [])
      if (!chains.has(path)) chains.set(path, `${chain}\n${path}`);
  assert.ok(chains.has('node:child_process'));
  assert.ok(!chains.has('koffi'), `import the file behind an index.ts of this chain:\n${chains.get('koffi')}`);
});

test('each group of commands starts without native code and without a shell', () => {
  assert.deepEqual(globSync('prefix/**/*.node', { cwd: home }), []);
  for (const { name } of groups)
    assert.match(skein(system('darwin'), name, '--help'), new RegExp(`^0 Usage: +skein ${name} `));
  assert.match(skein('', '--version'), /^0 Skein version \S+\n$/);
});

test('on Windows, a stack file is read, and a context leads to ssh', () => {
  const windows = system('win32');
  writeFileSync(join(home, 'shop.yml'), 'services: { web: { image: nginx } }');
  assert.match(skein(windows, 'stack', 'config', '-c', 'shop.yml'), /^0 [\s\S]*image: nginx/);
  const ssh = `#!${process.execPath}\nconsole.error(process.argv.slice(-2).join(': ')); process.exit(255)`;
  assert.match(skein(windows, 'context', 'create', 'far', '--docker', 'host=ssh://root@a'), /^0 /);
  assert.match(skein(windows, '--context', 'far', 'service', 'ls'), /^1 .*cannot start ssh: .*ENOENT/);
  writeFileSync(join(programs, 'ssh'), ssh, { mode: 0o755 });
  assert.match(skein(windows, '--context', 'far', 'service', 'ls'), /^1 .*status 255: a: skein system dial-stdio/);
});

test('an old Node gets an explanation, and so does the daemon elsewhere than on Linux', () => {
  assert.match(skein(system('darwin'), 'daemon'), /^1 skein daemon acts on this machine, and needs Linux/);
  assert.match(skein(oldNode, 'ps'), /^1 skein: needs Node 26 or newer, found 18\.20\.4/);
});

test("on Linux, the daemon's command replaces the launcher, with the flags for Node", () => {
  const report = preload(`process.on('exit', () => console.log(process.pid, process.execArgv.join()))`);
  const { pid, stdout } = spawnSync(join(source, 'bin/skein.js'), ['daemon', '--help'], {
    env: { PATH: `${programs}:${process.env.PATH}`, NODE_OPTIONS: report },
    encoding: 'utf8',
  });
  assert.match(stdout, new RegExp(`^${pid} .*--max-semi-space-size`, 'm'));
});
