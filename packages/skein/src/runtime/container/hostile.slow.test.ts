/** Hostile images and containers cannot use the daemon to read or write files of the host. */
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { type Header, pack } from 'tar-stream';
import { EventBus, silentLogger } from '../../base/index.ts';
import { eventually } from '../../base/testing.ts';
import { startRegistry } from '../registry/testing.ts';
import { type ContainerRuntime, openContainerRuntime, stopManagedContainerd } from './index.ts';
import { containerOf, type TestSettings } from './testing/containers.ts';
import { busyboxArchive, streamOf, tarOf } from './testing/image.ts';

const secret = 'intruder:x:4321:4321::/:/bin/sh\n';
/** Attempts per race. */
const rounds = 40;

async function layerOf(...headers: (Partial<Header> & { name: string; content?: string })[]): Promise<Buffer> {
  const archive = pack();
  for (const { content, ...header } of headers) archive.entry(header, content ?? '');
  archive.finalize();
  const chunks: Buffer[] = [];
  for await (const chunk of archive) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

describe('hostile images and containers', { timeout: 600_000 }, () => {
  let directory: string;
  /** A directory of the host, the target of all links. */
  let host: string;
  let image: string;
  let runtime: ContainerRuntime;
  const managed = () => ({
    root: join(directory, 'containerd'),
    state: join(directory, 'run-containerd'),
    socket: join(directory, 'containerd.sock'),
  });

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'skein-hostile-'));
    host = join(directory, 'host');
    mkdirSync(host);
    for (const name of ['passwd', 'group', 'file']) writeFileSync(join(host, name), secret);
    runtime = await openContainerRuntime({
      stateDirectory: join(directory, 'containers'),
      runDirectory: join(directory, 'run'),
      containerd: { managed: managed() },
      events: new EventBus(),
      logger: silentLogger(),
      cgroupParent: `/${basename(directory)}`,
    });
    await using registry = await startRegistry('none');
    // The image's own /etc and /data hide links of a lower layer.
    const links = ['etc', 'data'].map((name) => ({ name, type: 'symlink', linkname: host }) as const);
    const directories = ['etc', 'data'].map((name) => ({ name: `${name}/`, type: 'directory', mode: 0o755 }) as const);
    const top = { name: 'outside', type: 'symlink', linkname: host } as const;
    const work = { name: 'work/file', content: 'of the image' };
    registry.add('hostile', 'latest', [
      await busyboxArchive(),
      await layerOf({ name: 'etc/passwd', content: 'root:x:0:0::/:/bin/sh\n' }, ...links),
      await layerOf(...directories, top, work),
    ]);
    image = `${registry.host}/hostile:latest`;
    for await (const _progress of runtime.images.pull(image, {})) {
      // To its end.
    }
  });

  after(async () => {
    for (const { Id } of (await runtime?.list()) ?? []) await runtime.remove(Id, { force: true });
    await runtime?.[Symbol.asyncDispose]();
    await stopManagedContainerd(managed());
    await rm(directory, { recursive: true, force: true });
  });

  async function start(script: string, settings: TestSettings = {}): Promise<string> {
    const spec = containerOf(['sh', '-c', script], { image, networkNamespace: '', ...settings });
    await runtime.create(spec);
    await runtime.start(spec.id);
    return spec.id;
  }

  async function exec(id: string, AttachStdin: boolean, User = ''): Promise<number | null> {
    const attach = { AttachStdin, AttachStdout: true, AttachStderr: false, Tty: false, Privileged: false };
    const execId = await runtime.execs.create(id, { Cmd: ['true'], Env: [], User, WorkingDir: '', ...attach });
    const { stdout } = await runtime.execs.start(execId);
    stdout.resume();
    await eventually('the command has ended', () => runtime.execs.inspect(execId).ExitCode !== null);
    return runtime.execs.inspect(execId).ExitCode;
  }

  const assertHostUntouched = (): void => {
    assert.deepEqual(readdirSync(host).sort(), ['file', 'group', 'passwd']);
    for (const name of readdirSync(host)) assert.equal(readFileSync(join(host, name), 'utf8'), secret, name);
  };

  test('users are looked up only in the image, even if a lower layer links to the host', async () => {
    await assert.rejects(start('true', { config: { User: 'intruder' } }), /unable to find user intruder/);
    const id = await start('sleep 1000');
    await assert.rejects(exec(id, false, 'intruder'), /unable to find user intruder/);
    await runtime.remove(id, { force: true });
  });

  test('a new volume is filled only from the image', async () => {
    for (const Target of ['/data', '/outside']) {
      const Source = `from${Target.replace('/', '-')}`;
      const id = await start('true', { host: { Mounts: [{ Type: 'volume', Source, Target }] } });
      assert.deepEqual(readdirSync(join(directory, 'volumes', Source, '_data')), [], Target);
      await runtime.remove(id, { force: true });
    }
  });

  test('docker cp follows no link that a container swaps for a directory', async () => {
    const id = await start(
      `mkdir -p /swap/real; cd /swap; ln -s ${host} link; while :; do mv real now; mv now real; mv link now; mv now link; done`,
    );
    const seen: string[] = [];
    const ignoreMissing = (error: Error & { code?: string }): void => {
      if (error.message.startsWith('could not read all files')) return;
      if (!['NotFound', 'InvalidArgument', 'ENOENT', 'ELOOP', 'ENOTDIR', 'EEXIST'].includes(String(error.code)))
        throw error;
    };
    for (let round = 0; round < rounds; round++) {
      const archive = await tarOf({ planted: 'x', 'file/planted': 'x' });
      await runtime.files.write(id, '/swap/now', streamOf(archive), { keepKinds: false }).catch(ignoreMissing);
      const read = async (stream: AsyncIterable<unknown>): Promise<void> => {
        for await (const chunk of stream) seen.push(String(chunk));
      };
      await runtime.files.read(id, '/swap/now/file', read, AbortSignal.timeout(10_000)).catch(ignoreMissing);
    }
    assert.ok(!seen.join('').includes('intruder'), 'a file of the host was read');
    assertHostUntouched();
    await runtime.remove(id, { force: true });
  });

  test('filling a volume does not write through links of another container', async () => {
    const mounts = { Mounts: [{ Type: 'volume' as const, Source: 'shared', Target: '/work' }] };
    const path = join(directory, 'volumes/shared/_data');
    mkdirSync(path, { recursive: true });
    writeFileSync(join(path, 'keep'), '');
    const id = await start(`cd /work; while :; do ln -s ${host}/file file; rm -rf /work/*; done`, { host: mounts });
    for (let round = 0; round < rounds; round++) {
      const spec = containerOf(['true'], { image, networkNamespace: '', host: mounts });
      // It fails if the copy finds a link.
      await runtime.create(spec).catch(() => undefined);
    }
    assertHostUntouched();
    await runtime.remove(id, { force: true });
  });

  test('a container whose /etc/passwd never ends does not block the others of its shim', async () => {
    const neighbour = await start('sleep 1000');
    const id = await start('rm /etc/passwd; mknod /etc/passwd p; sleep 1000');
    await eventually('there is a pipe', async () => (await runtime.files.stat(id, '/etc/passwd')).mode > 2 ** 25);
    await assert.rejects(exec(id, true), /\/etc\/passwd is not a regular file/);
    // Only runc's own process can resolve /dev/stdin.
    const second = await start('rm /etc/passwd; ln -s /dev/stdin /etc/passwd; sleep 1000');
    await eventually(
      'there is a link',
      async () => (await runtime.files.stat(second, '/etc/passwd')).linkTarget !== '',
    );
    const [stuck, other] = await Promise.allSettled([exec(second, true), exec(neighbour, false)]);
    assert.deepEqual(other, { status: 'fulfilled', value: 0 });
    assert.deepEqual(stuck, { status: 'fulfilled', value: 137 }, 'it was killed');
    for (const each of [neighbour, id, second]) await runtime.remove(each, { force: true });
  });
});
