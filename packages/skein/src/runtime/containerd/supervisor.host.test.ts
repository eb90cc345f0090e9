import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { copyFile, mkdtemp, readFile, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { silentLogger } from '../../base/index.ts';
import { eventually } from '../../base/testing.ts';
import { connectContainerd } from './client.ts';
import { ContainerdSupervisor, isListening, stopManagedContainerd } from './supervisor.ts';

test('a second supervisor finds the running containerd; stopping it is safe to repeat', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-supervisor-'));
  const paths = { root: join(directory, 'root'), state: join(directory, 'state'), socket: join(directory, 'c.sock') };
  try {
    using first = await ContainerdSupervisor.start(paths, silentLogger());
    using second = await ContainerdSupervisor.start(paths, silentLogger());
    assert.notEqual(first, second);
    using containerd = connectContainerd(paths.socket);
    assert.match((await containerd.version.version({})).version, /^v?\d+\.\d+/);
  } finally {
    await stopManagedContainerd(paths);
    await stopManagedContainerd(paths);
    assert.equal(await isListening(paths.socket), false);
    await rm(directory, { recursive: true });
  }
});

test('a containerd that dies after a quiet while is started again', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-supervisor-'));
  const paths = { root: join(directory, 'root'), state: join(directory, 'state'), socket: join(directory, 'c.sock') };
  const pid = async (): Promise<number> => Number(await readFile(join(paths.state, 'containerd.pid'), 'utf8'));
  try {
    using _supervisor = await ContainerdSupervisor.start(paths, silentLogger());
    const first = await pid();
    // After its first check, the supervisor only looks at the process.
    await sleep(1_500);
    process.kill(first, 'SIGKILL');
    await eventually('another containerd listens', async () => (await pid()) !== first && isListening(paths.socket));
  } finally {
    await stopManagedContainerd(paths);
    await rm(directory, { recursive: true });
  }
});

test('a supervisor that ends while it prepares a restart starts no containerd', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-supervisor-'));
  const paths = { root: join(directory, 'root'), state: join(directory, 'state'), socket: join(directory, 'c.sock') };
  let hasEnded = false;
  try {
    using supervisor = await ContainerdSupervisor.start(paths, silentLogger(), () => {
      supervisor[Symbol.dispose]();
      hasEnded = true;
    });
    await stopManagedContainerd(paths);
    await eventually('the supervisor misses containerd', () => hasEnded);
    await sleep(1_500);
    await assert.rejects(readFile(join(paths.state, 'containerd.pid')), { code: 'ENOENT' });
  } finally {
    await stopManagedContainerd(paths);
    await rm(directory, { recursive: true });
  }
});

test('after an upgrade, the new containerd takes over, also while no daemon runs', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-supervisor-'));
  const paths = { root: join(directory, 'root'), state: join(directory, 'state'), socket: join(directory, 'c.sock') };
  const { PATH = '' } = process.env;
  const program = join(directory, 'containerd');
  const original = execFileSync('which', ['containerd'], { encoding: 'utf8' }).trim();
  const upgrade = async (): Promise<void> => {
    await copyFile(original, `${program}.new`);
    await rename(`${program}.new`, program);
  };
  const pid = (): Promise<string> => readFile(join(paths.state, 'containerd.pid'), 'utf8').catch(() => '');
  let restarts = 0;
  const supervise = (): Promise<ContainerdSupervisor> =>
    ContainerdSupervisor.start(paths, silentLogger(), () => {
      restarts += 1;
    });
  try {
    await upgrade();
    process.env.PATH = `${directory}:${PATH}`;
    const supervisor = await supervise();
    const first = await pid();
    await upgrade();
    await eventually('another containerd listens', async () => {
      return !['', first].includes(await pid()) && (await isListening(paths.socket));
    });
    assert.equal(restarts, 1);
    const second = await pid();
    supervisor[Symbol.dispose]();
    await upgrade();
    using _next = await supervise();
    assert.notEqual(await pid(), second);
    assert.equal(await isListening(paths.socket), true);
  } finally {
    process.env.PATH = PATH;
    await stopManagedContainerd(paths);
    await rm(directory, { recursive: true });
  }
});

test('a socket path that is too long for the kernel is rejected', async () => {
  const paths = { root: '/nowhere', state: '/nowhere', socket: `/${'long/'.repeat(25)}c.sock` };
  await assert.rejects(
    ContainerdSupervisor.start(paths, silentLogger()),
    /is too long: use a path of at most 101 bytes/,
  );
});
