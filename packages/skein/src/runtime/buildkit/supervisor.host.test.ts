import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { existsSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { NetworkNamespace } from '@skein/netlink';
import { silentLogger } from '../../base/index.ts';
import { eventually } from '../../base/testing.ts';
import { TestClock } from '../../base/time/testing-clock.ts';
import type { ConnectStep } from './step-networks.ts';
import { idleMs, Supervisor, type SupervisorOptions } from './supervisor.ts';

const socket = `process.argv[process.argv.indexOf('--addr') + 1].slice('unix://'.length)`;
/** buildkitd looks for a worker when its socket is open already. */
const failing = `#!${process.execPath}
require('node:net').createServer(() => { console.error('no worker found'); process.exit(1); }).listen(${socket});`;
/** Listens as buildkitd does, and notes its process ID. */
const listening = `#!${process.execPath}
require('node:fs').writeFileSync(__dirname + '/pid', String(process.pid));
require('node:http2').createServer().listen(${socket});`;

test('buildkitd starts with a build, again after its death, and stops when it is idle', async (context) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-buildkitd-'));
  const [program, path] = [join(directory.path, 'buildkitd'), process.env.PATH];
  process.env.PATH = `${directory.path}:${path}`;
  context.after(() => Object.assign(process.env, { PATH: path }));
  const [clock, logger] = [new TestClock(), silentLogger()];
  const warnings = context.mock.method(logger, 'warn');
  let nameservers = ['192.0.2.53'];
  const connected = new Set<bigint>();
  const connectStep: ConnectStep = async (path) => {
    using namespace = NetworkNamespace.open(path);
    const { inode } = namespace;
    if (connected.has(inode)) throw new Error('the bridge has no "free" address');
    connected.add(inode);
    return { [Symbol.asyncDispose]: async () => void connected.delete(inode) };
  };
  /** Calls the plugin as buildkitd does. */
  const plugin = (CNI_COMMAND: string, CNI_CONTAINERID: string, { fd }: NetworkNamespace) =>
    promisify(execFile)(join(directory.path, 'run/cni/skein'), {
      env: { PATH: path, CNI_COMMAND, CNI_CONTAINERID, CNI_NETNS: `/proc/${process.pid}/fd/${fd}` },
    });
  await using supervisor = new Supervisor({
    directory: join(directory.path, 'state'),
    runDirectory: join(directory.path, 'run'),
    registries: () => ({ mirrors: [], insecure: [], certificateDirectories: [] }),
    resolver: async () => ({ nameservers, search: ['lan'], options: [] }),
    runtime: { list: async () => [] },
    connectStep,
    logger,
    clock,
  } as unknown as SupervisorOptions);
  const pid = (): number => Number(readFileSync(join(directory.path, 'pid'), 'utf8'));

  writeFileSync(program, failing, { mode: 0o755 });
  await assert.rejects(supervisor.connect(), /buildkitd\) did not start: no worker found/);
  assert.equal(await supervisor.size(), 0);

  writeFileSync(program, listening);
  (await supervisor.connect())[Symbol.dispose]();
  const first = pid();
  using step = NetworkNamespace.temporary();
  assert.equal((await plugin('ADD', 'one', step)).stdout, '{"cniVersion":"0.3.1"}\n');
  assert.deepEqual([...connected], [step.inode]);
  await assert.rejects(plugin('ADD', 'two', step), { stdout: '{"msg":"the bridge has no \\"free\\" address"}\n' });
  await plugin('DEL', 'one', step);
  await plugin('ADD', 'three', step);
  process.kill(first, 'SIGKILL');
  await eventually('its steps have left the bridge', () => connected.size === 0);
  await eventually('its death is logged', () => warnings.mock.callCount() === 1);

  const build = await supervisor.connect();
  assert.notEqual(pid(), first);
  const configuration = (): string => readFileSync(join(directory.path, 'run/buildkitd.toml'), 'utf8');
  assert.match(configuration(), /^\[worker\.oci]\nnetworkMode = "cni"\n/);
  assert.match(configuration(), /\[dns]\nnameservers = \["192.0.2.53"]\nsearchDomains = \["lan"]\noptions = \[]\n$/);
  const second = pid();
  nameservers = ['192.0.2.54'];
  (await supervisor.connect())[Symbol.dispose]();
  assert.equal(pid(), second, 'new DNS servers do not end a build');
  await clock.advanceAsync(2 * idleMs);
  assert.equal(await supervisor.removeCache(), false, 'it runs as long as a build does');
  build[Symbol.dispose]();
  await eventually('a later build gets the new DNS servers', async () => {
    (await supervisor.connect())[Symbol.dispose]();
    return configuration().includes('192.0.2.54');
  });
  assert.notEqual(pid(), second);
  await eventually('it has stopped', async () => {
    await clock.advanceAsync(idleMs);
    return !existsSync(`/proc/${pid()}`);
  });
  assert.equal(await supervisor.removeCache(), true);
  assert.equal(await supervisor.size(), 0);
  assert.equal(existsSync(join(directory.path, 'run/cni/skein')), false);
});
