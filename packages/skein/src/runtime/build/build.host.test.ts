import assert from 'node:assert/strict';
import { chmod, mkdir, mkdtemp, readFile, readlink, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { pack } from 'tar-stream';
import { silentLogger } from '../../base/index.ts';
import type { ContainerNetwork } from '../../net/sandbox/index.ts';
import type { ContainerRuntime } from '../container/types.ts';
import { ImageBuilder, readDockerfile, readIgnoreFile } from './builder.ts';
import { buildFailure, dockerLine } from './output.ts';
import { buildah, linesOf } from './process.ts';
import { writeRegistries } from './registries.ts';
import type { BuildRequest } from './types.ts';

const request: BuildRequest = {
  tags: [],
  dockerfile: '',
  target: '',
  platform: '',
  buildArguments: {},
  labels: {},
  useCache: true,
  pull: true,
  squash: false,
  network: 'none',
  extraHosts: [],
  cgroupParent: '',
  memory: 0,
  memorySwap: 0,
  shmSize: 0,
  cpuShares: 0,
  cpuPeriod: 0,
  cpuQuota: 0,
  cpusetCpus: '',
  cpusetMems: '',
  ulimits: [],
  credentials: {},
};

test('without buildah, the error names the package', async () => {
  const { PATH } = process.env;
  process.env.PATH = '/nowhere';
  try {
    await assert.rejects(buildah(['version'], new AbortController().signal).next(), {
      code: 'Unimplemented',
      message: /apt-get install --no-install-recommends buildah/,
    });
  } finally {
    process.env.PATH = PATH;
  }
});

test('a step that prints without line ends does not fill the memory', async () => {
  const pieces = [];
  const source = Readable.from([
    Buffer.from('one\ntwo'),
    ...Array.from({ length: 100 }, () => Buffer.alloc(8192, 'x')),
  ]);
  for await (const line of linesOf(source)) pieces.push(line);
  assert.equal(pieces.join('').length, 'onetwo'.length + 100 * 8192);
  assert.ok(pieces[0] === 'one' && Math.max(...pieces.map(({ length }) => length)) < 32_768);
});

/** Runs a shell script in place of buildah. */
async function withFakeBuildah(script: string, work: () => Promise<void>): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'skein-buildah-'));
  const { PATH } = process.env;
  try {
    await writeFile(join(directory, 'buildah'), `#!/bin/sh\n${script}\n`);
    await chmod(join(directory, 'buildah'), 0o755);
    process.env.PATH = `${directory}:${PATH}`;
    await work();
  } finally {
    process.env.PATH = PATH;
    await rm(directory, { recursive: true });
  }
}

test('buildah has ended when its reader goes or the build is aborted', { timeout: 8_000 }, async () => {
  const script = 'echo $$; trap "exit 1" TERM; while :; do echo more; echo error >&2; done';
  await withFakeBuildah(script, async () => {
    for (const aborts of [false, true]) {
      const stop = new AbortController();
      const pids: string[] = [];
      const read = async (): Promise<void> => {
        for await (const line of buildah([], stop.signal)) {
          if (/^\d+$/.test(line)) pids.push(line);
          if (pids.length === 0) continue;
          if (!aborts) return;
          stop.abort();
        }
      };
      if (aborts) await assert.rejects(read(), { name: 'AbortError' });
      else await read();
      assert.throws(() => process.kill(Number(pids[0]), 0), { code: 'ESRCH' });
    }
  });
});

test("a build does not inherit the daemon's protection from the kernel's OOM killer", async (t) => {
  const own = '/proc/self/oom_score_adj';
  const before = await readFile(own, 'utf8');
  t.after(() => writeFile(own, before));
  await writeFile(own, '100');
  await withFakeBuildah(`sleep 0.2; cat ${own}`, async () => {
    for await (const line of buildah([], new AbortController().signal)) assert.equal(line, '0');
  });
});

test('a build has its own cgroup, and keeps the cache while it runs', { timeout: 60_000 }, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-builder-'));
  t.after(() => rm(directory, { recursive: true }));
  const registries = {
    mirrors: [],
    insecure: [],
    certificateDirectories: [],
    concurrentDownloads: 1,
    downloadAttempts: 1,
  };
  const images = { load: async function* () {} } as unknown as ContainerRuntime['images'];
  const builder = new ImageBuilder({
    directory,
    cgroupParent: '/parent',
    runtime: { images } as ContainerRuntime,
    network: {} as ContainerNetwork,
    registries: () => registries,
    logger: silentLogger(),
  });
  const calls = join(directory, 'calls');
  const script = `
echo "$@" >> ${calls}
mkdir -p ${directory}/storage
while [ $# -gt 0 ]; do
  case $1 in --iidfile) echo sha256:1 > $2;; docker-archive:*) touch "\${1#*:}";; esac
  shift
done`;
  const wasPruned = async (): Promise<boolean> => / rmi --all/.test(await readFile(calls, 'utf8'));
  await withFakeBuildah(script, async () => {
    const context = pack();
    context.entry({ name: 'Dockerfile' }, 'FROM scratch');
    context.finalize();
    for await (const _ of builder.build(Readable.from(context), request, new AbortController().signal)) {
      await builder.prune();
      assert.equal(await wasPruned(), false);
    }
    await builder.prune();
    assert.equal(await wasPruned(), true);
  });
  const [cgroup] = /(?<=--cgroup-parent )\S+/.exec(await readFile(calls, 'utf8')) ?? [];
  assert.match(cgroup ?? '', /^\/parent\/build-\w+$/);
});

test('a Dockerfile is a file of the context', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-context-'));
  t.after(() => rm(directory, { recursive: true }));
  const source = join(directory, 'context');
  await mkdir(source);
  await writeFile(join(source, 'real'), 'FROM scratch');
  await symlink('real', join(source, 'Dockerfile'));
  await symlink('/dev/zero', join(source, 'device'));
  await symlink('/etc/hostname', join(source, 'outside'));
  assert.equal(await readDockerfile(source, ''), 'FROM scratch');
  for (const name of ['device', 'outside', '.', '../context', 'none'])
    await assert.rejects(readDockerfile(source, name), { message: `Cannot locate specified Dockerfile: ${name}` });
  await readIgnoreFile(source);
  await writeFile(join(source, '.dockerignore'), '\uFEFF.env\r\n', 'utf16le');
  assert.equal(await readIgnoreFile(source), '.env\r\n');
  await rm(join(source, '.dockerignore'));
  await symlink('/dev/zero', join(source, '.dockerignore'));
  await assert.rejects(readIgnoreFile(source), { message: '.dockerignore is not a file of the build context' });
});

test("output and failures have the form of Docker's classic builder", () => {
  assert.equal(dockerLine('[1/2] STEP 3/5: RUN x'), 'Step 3/5 : RUN x');
  assert.equal(dockerLine('a line of a step'), 'a line of a step');
  const failed = ['Error: building at STEP "RUN echo x; exit 7": while running runtime: exit status 7'];
  assert.equal(buildFailure(failed, 1).message, "The command '/bin/sh -c echo x; exit 7' returned a non-zero code: 7");
  assert.equal(buildFailure(['Error: no such stage'], 125).message, 'no such stage');
  assert.match(buildFailure([], 137).message, /exit code 137/);
});

test('images come from this host, then from mirrors and registries; short names mean Docker Hub', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-registries-'));
  t.after(() => rm(directory, { recursive: true }));
  const own = { address: '127.0.0.1:7', username: 'skein', password: 'p', [Symbol.asyncDispose]: async () => {} };
  const { environment } = await writeRegistries(directory, {
    mirror: { ...own, domains: ['quay.io', 'docker.io'] },
    settings: {
      mirrors: ['http://cache.lan:5000'],
      insecure: ['old.lan'],
      certificateDirectories: ['/etc/skein/certs.d', '/etc/docker/certs.d'],
      httpsProxy: 'http://proxy.lan:3128',
      concurrentDownloads: 3,
      downloadAttempts: 5,
    },
    credentials: { 'https://index.docker.io/v1/': { username: 'ann', password: 'x' } },
    dockerfile: 'FROM fedora\nCOPY --from=localhost:5000/tools /a /b\n',
    values: ['bitnami/redis'],
  });
  const text = await readFile(join(directory, 'registries.conf'), 'utf8');
  const hub = text.split('\n\n').find((table) => table.includes('location = "docker.io"'));
  assert.deepEqual(hub?.match(/(?<=location = ").*(?=")/g), ['docker.io', '127.0.0.1:7/1', 'cache.lan:5000']);
  for (const insecure of ['old.lan', 'localhost:5000'])
    assert.ok(text.includes(`location = "${insecure}"\ninsecure = true`), text);
  const aliases = await readFile(join(directory, '.config/containers/registries.conf.d/skein.conf'), 'utf8');
  assert.match(aliases, /"fedora" = "docker.io\/library\/fedora"[\s\S]*"bitnami\/redis" = "docker.io\/bitnami\/redis"/);
  const { auths } = JSON.parse(await readFile(join(directory, 'auth.json'), 'utf8')) as { auths: object };
  assert.deepEqual(Object.keys(auths), ['docker.io', '127.0.0.1:7']);
  assert.deepEqual(environment, { HOME: directory, HTTPS_PROXY: 'http://proxy.lan:3128' });
  assert.equal(await readlink(join(directory, '.config/containers/certs.d')), '/etc/skein/certs.d');
});
