/** File calls on a real mount with a server, which answers, hangs or has crashed. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { after, before, describe, test } from 'node:test';
import { pack } from 'tar-stream';
import { allProcesses, commandLineOf, parentOf } from '../../../base/host/processes.ts';
import { EventBus, silentLogger } from '../../../base/index.ts';
import { eventually } from '../../../base/testing.ts';
import { readRunningAccounts } from '../files/accounts.ts';
import { copyCalls } from '../files/copy-calls.ts';
import { type ContainerRuntime, openContainerRuntime, stopManagedContainerd } from '../index.ts';
import { mappedDevices } from '../oci/devices.ts';
import { containerOf, type TestSettings } from '../testing/containers.ts';
import { busyboxArchive, streamOf } from '../testing/image.ts';
import { mountServer } from '../testing/server-mount.ts';
import { stopWaitingForMounts, storageOf, userFiles } from './index.ts';

const never = new AbortController().signal;
const silent = (point: string) => ({ message: new RegExp(`the mount ${point} \\(fuse.*\\) does not answer`) });
const children = (text: string): number[] =>
  allProcesses().filter((pid) => parentOf(pid) === process.pid && commandLineOf(pid).join(' ').includes(text));

describe('paths on a mount with a server', () => {
  let directory: string;
  let runtime: ContainerRuntime;
  const at = (...names: string[]): string => join(directory, ...names);
  const managed = () => ({ root: at('containerd'), state: at('run-containerd'), socket: at('containerd.sock') });

  async function share(name: string) {
    const [files, point] = [at(`${name}-files`), at(name)];
    return Object.assign(await mountServer(files, point), { files, point });
  }

  async function container(host: TestSettings['host']) {
    const spec = containerOf(['sleep', '1000'], { image: 'busybox', networkNamespace: '', host });
    await runtime.create(spec);
    return { id: spec.id, [Symbol.asyncDispose]: () => runtime.remove(spec.id, { force: true }) };
  }

  function copyIn(id: string, path: string, name: string, contents: Buffer | string): Promise<void> {
    const archive = pack();
    archive.entry({ name }, contents);
    archive.finalize();
    return runtime.files.write(id, path, Readable.from(archive), { keepKinds: false });
  }

  async function copyOut(id: string, path: string): Promise<Buffer> {
    let input = Buffer.alloc(0);
    const keep = async (archive: Readable): Promise<void> => {
      input = await buffer(archive);
    };
    await runtime.files.read(id, path, keep, never);
    return execFileSync('tar', ['-xO'], { input, maxBuffer: 1e8 });
  }

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'skein-user-paths-'));
    // Each helper would strip the types of its source again.
    process.env.NODE_COMPILE_CACHE = at('compiled');
    execFileSync(process.execPath, ['--conditions=source', join(import.meta.dirname, 'helper.ts')]);
    runtime = await openContainerRuntime({
      stateDirectory: at('containers'),
      runDirectory: at('run'),
      containerd: { managed: managed() },
      cgroupParent: `/${basename(directory)}`,
      events: new EventBus(),
      logger: silentLogger(),
    });
    await runtime.images.import(streamOf(await busyboxArchive()), { reference: 'busybox', changes: [], message: '' });
  });

  after(async () => {
    await runtime?.[Symbol.asyncDispose]();
    await stopManagedContainerd(managed());
    assert.ok(!readFileSync('/proc/self/mounts', 'utf8').includes(directory), 'no mount is left');
    await rm(directory, { recursive: true, force: true });
  });

  test('files are copied whole, into and out of stopped and running containers, and errors keep their codes', async () => {
    await using nas = await share('copies');
    await using own = await container({ Binds: [`${nas.point}/new:/files`, `${nas.point}:/fixed:ro`] });
    for (const state of ['stopped', 'running']) {
      if (state === 'running') await runtime.start(own.id);
      const contents = randomBytes(3_000_000);
      await copyIn(own.id, '/files', state, contents);
      assert.ok(readFileSync(join(nas.files, 'new', state)).equals(contents));
      assert.ok((await copyOut(own.id, `/files/${state}`)).equals(contents));
      assert.equal((await runtime.files.stat(own.id, `/files/${state}`)).size, contents.length);
    }
    await assert.rejects(runtime.files.stat(own.id, '/files/none'), { code: 'NotFound', message: /^Could not find/ });
    await assert.rejects(copyOut(own.id, '/files/none'), /could not read all files/);
    await assert.rejects(copyIn(own.id, '/fixed', 'a', randomBytes(3_000_000)), /mounted volume is marked read-only/);
  });

  test('volumes are filled and measured, and subpaths, accounts and devices are found', async () => {
    await using nas = await share('volumes');
    mkdirSync(join(nas.files, 'volume/part'), { recursive: true });
    writeFileSync(join(nas.files, 'passwd'), 'far:x:7:7::/:/bin/sh\n');
    execFileSync('mknod', [join(nas.files, 'null'), 'c', '1', '3']);
    const DriverConfig = { Name: 'local', Options: { type: 'none', o: 'bind', device: join(nas.point, 'volume') } };
    await using own = await container({
      Binds: [`${nas.point}/passwd:/etc/passwd`],
      Mounts: [{ Type: 'volume', Source: 'far', Target: '/bin', VolumeOptions: { DriverConfig, Subpath: 'part' } }],
    });
    await runtime.start(own.id);
    const program = readFileSync(join(nas.files, 'volume/part/busybox'));
    assert.equal(await runtime.volumes.size('far'), program.length);
    assert.match((await readRunningAccounts(own.id, runtime.state(own.id).Pid)).passwd, /^far:/);
    const [device] = await mappedDevices({ PathOnHost: join(nas.point, 'null'), PathInContainer: '/dev/far' });
    assert.deepEqual([device?.major, device?.minor], [1, 3]);
  });

  test('links and dots that lead to a mount that hangs are found, and one process waits for all callers', async () => {
    await using nas = await share('hung');
    await using other = await share('other');
    symlinkSync(nas.point, at('absolute'));
    symlinkSync('./absolute/a', at('relative'));
    symlinkSync(nas.point, join(other.files, 'onward'));
    nas.hang();
    const paths = ['hung', 'hung/a/b', 'absolute/a', 'relative', 'hung/../containers', 'run/../hung/.', '/hung//a'];
    await Promise.all(
      paths.flatMap((path) =>
        Object.values(userFiles).map((call) => assert.rejects(call(`${directory}/${path}`, 200), silent(nas.point))),
      ),
    );
    assert.equal(children(`"$1" sh ${nas.point}`).length, 1);
    await eventually('the link on the other mount is blamed', async () => {
      await assert.rejects(userFiles.find(at('other/onward'), 1_000), /^SkeinError: the path .*onward in the mount /);
      return true;
    });
    assert.deepEqual(await userFiles.list(other.point), ['onward']);
    assert.deepEqual(await storageOf(at('containers')), { needed: [], possible: [] });
    const waiting = userFiles.resolve(at('absolute'));
    nas.resume();
    assert.equal(await waiting, nas.point);
    assert.equal(await userFiles.resolve(at('relative')), undefined);
  });

  test('a mount without its server is not taken for a missing path', async () => {
    await using nas = await share('crashed');
    await nas.crash();
    await assert.rejects(container({ Binds: [`${nas.point}/a:/a`] }), /fails \(Transport endpoint is not connected\)/);
  });

  test('a volume that waits for its mount cannot be removed, and is unmounted if nobody wants it by then', async () => {
    await using nas = await share('late');
    const DriverConfig = { Name: 'local', Options: { type: 'none', o: 'bind', device: join(nas.point, 'data') } };
    const mounts = [{ Type: 'volume', Source: 'late', Target: '/a', VolumeOptions: { DriverConfig } }] as const;
    mkdirSync(join(nas.files, 'data'));
    writeFileSync(join(nas.files, 'data/kept'), '');
    nas.hang();
    await assert.rejects(runtime.reachMounts('task', mounts, 200), /the mount of local volume late .* does not answer/);
    const remove = () => runtime.volumes.remove('late', { force: true });
    await assert.rejects(remove(), /volume is in use - \[task\]/);
    await runtime.releaseMounts('task');
    await assert.rejects(remove(), /its mount still waits for the server/);
    nas.resume();
    await eventually('the volume can be removed', () =>
      remove().then(
        () => true,
        () => false,
      ),
    );
    assert.ok(existsSync(join(nas.files, 'data/kept')));
  });

  test('a caller that was away when a mount failed gets the reason', async () => {
    await using nas = await share('refused');
    const DriverConfig = { Name: 'local', Options: { type: 'none', o: 'bind', device: join(nas.point, 'none') } };
    const mounts = [{ Type: 'volume', Source: 'refused', Target: '/a', VolumeOptions: { DriverConfig } }] as const;
    nas.hang();
    await assert.rejects(runtime.reachMounts('task', mounts, 200), /does not answer/);
    nas.resume();
    await eventually('mount has ended', () => children('--internal-only').length === 0);
    await assert.rejects(runtime.reachMounts('task', mounts, 60_000), /failed to mount local volume refused/);
    await runtime.releaseMounts('task');
    await runtime.volumes.remove('refused', { force: false });
  });

  test('copies whose mount dies in the middle take no thread, and end with its name', async () => {
    await using nas = await share('dying');
    const storage = await storageOf(nas.point);
    const archives = ['a', 'b', 'c', 'd', 'e'].map((name) => {
      const [archive, input] = [pack(), new PassThrough()];
      archive.pipe(input);
      archive.entry({ name }, 'first');
      const args = [nas.point, '/', { keepKinds: false, user: '' }] as const;
      return { name, archive, copied: copyCalls.write.run(storage, [...args], { input, patienceMs: 5_000 }) };
    });
    const failures = archives.map(({ copied }) => assert.rejects(copied, silent(nas.point)));
    await eventually('all copies have begun', () => archives.every(({ name }) => existsSync(join(nas.files, name))));
    nas.hang();
    for (const { name, archive } of archives) archive.entry({ name: `${name}-late` }, 'second');
    assert.ok((await readFile('/proc/self/mounts')).length > 0);
    await Promise.all(failures);
    nas.resume();
    await eventually('the helpers have ended', () => children('helper.ts').length === 0);
  });

  // Last, because it lasts for the rest of the process.
  test('a daemon that stops gives up its waits', async () => {
    await using nas = await share('last');
    nas.hang();
    const failure = assert.rejects(userFiles.resolve(nas.point, 3_600_000), silent(nas.point));
    await eventually('the probe runs', () => children(nas.point).length === 2);
    stopWaitingForMounts();
    await failure;
  });
});
