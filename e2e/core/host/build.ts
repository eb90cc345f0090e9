/** `docker build` without BuildKit: the classic builder's API, with buildah behind it. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { eventually } from '../../support/cluster.ts';
import { buildxDirectory } from '../../support/compose.ts';
import { commandsOf } from '../../support/guide.ts';
import { part } from '../parts.ts';

const dockerfile = `
ARG BASE=ubuntu
FROM $BASE AS tools
ARG WORD=default
RUN echo "$WORD" > /word && ls /context-only 2>/dev/null || true
COPY . /all

FROM tools AS checked
RUN test -e /all/kept && test ! -e /all/ignored/file

FROM ubuntu
COPY --from=checked /word /word
LABEL made=here
ENV COLOUR=blue
HEALTHCHECK --interval=5s CMD test -e /word
ONBUILD RUN true
CMD ["cat", "/word"]
`;

function writeContext(files: Readonly<Record<string, string>>): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-build-'));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  return directory;
}

export const builds = part('docker build makes images of this host', async ({ cluster, context, alone }) => {
  await alone();
  const directory = writeContext({
    Dockerfile: dockerfile,
    kept: 'x',
    'ignored/file': 'x',
    '.dockerignore': 'ignored',
    'Dockerfile.network': 'FROM ubuntu\nRUN ip -4 -o address show | tail -1; cat /etc/resolv.conf\n',
    'Dockerfile.failing': 'FROM ubuntu\nRUN echo before; exit 7\n',
    'Dockerfile.missing': 'FROM nowhere.invalid/image\n',
  });
  context.after(() => rmSync(directory, { recursive: true }));
  const build = (...words: string[]) =>
    cluster.run('node1', ['env', 'DOCKER_BUILDKIT=0', 'docker', 'build', ...words, directory]);
  const docker = (...words: string[]) => cluster.must('node1', ['docker', ...words]).trim();

  await context.test('the cache is kept while a build needs it, and containers may run', async () => {
    const running = docker('run', '-d', 'ubuntu', 'sleep', '1000');
    const slow = writeContext({
      Dockerfile:
        'FROM ubuntu AS one\nRUN echo begun; sleep 3; echo x > /x\nFROM ubuntu\nCOPY --from=one /x /x\nRUN cat /x\n',
    });
    context.after(() => rmSync(slow, { recursive: true }));
    const log = join(directory, 'log');
    const building = `(DOCKER_BUILDKIT=0 docker build ${slow}; echo "exit code $?") >${log} 2>&1 &`;
    cluster.must('node1', ['sh', '-c', building]);
    const printed = (): string => readFileSync(log, 'utf8');
    await eventually(printed, () => /^begun/m.test(printed()));
    assert.match(docker('builder', 'prune', '-f'), /Total reclaimed space: 0B/);
    await eventually(printed, () => /^exit code/m.test(printed()));
    assert.match(printed(), /^exit code 0$/m);
    docker('rm', '-f', running);
  });

  await context.test('stages, arguments, labels, an ignore file, and a local base image', () => {
    const options = ['-t', 'made:one', '-t', 'made:two', '--build-arg', 'WORD=given', '--label', 'team=blue'];
    const { stdout, stderr, exitCode } = build(...options);
    assert.equal(exitCode, 0, stdout + stderr);
    assert.match(stdout, /Step 1\/\d+ : [\s\S]*Successfully built [0-9a-f]{12}\nSuccessfully tagged made:one\n/);
    assert.equal(docker('run', '--rm', 'made:two'), 'given');
    const format = '{{json .Config.Labels}} {{json .Config.Healthcheck.Test}} {{json .Config.OnBuild}} {{.Config.Env}}';
    const shown = docker('image', 'inspect', '--format', format, 'made:one');
    assert.match(
      shown,
      /^\{"made":"here","team":"blue"\} \["CMD-SHELL","test -e \/word"\] \["RUN true"\] .*COLOUR=blue/,
    );
  });

  await context.test('unchanged steps come from the cache, unless it is off', () => {
    const again = build('--build-arg', 'WORD=given', '--label', 'team=blue');
    assert.match(again.stdout, /Using cache/);
    assert.equal(
      build('-q', '--build-arg', 'WORD=given', '--label', 'team=blue').stdout.trim(),
      docker('images', '-q', '--no-trunc', 'made:one'),
    );
    assert.doesNotMatch(build('--no-cache', '--target', 'tools').stdout, /Using cache|HEALTHCHECK/);
  });

  await context.test(
    'steps run on the default bridge, another bridge, the host or no network, with its DNS settings',
    () => {
      docker('network', 'create', '--subnet', '172.29.5.0/24', 'builds');
      const seen = (...options: string[]) =>
        build('--no-cache', '-f', join(directory, 'Dockerfile.network'), ...options).stdout;
      assert.match(seen(), /inet 172\.17\.0\.\d+\/16/);
      assert.match(seen('--network', 'builds'), /inet 172\.29\.5\.\d+\/24[\s\S]*127\.0\.0\.11/);
      assert.match(seen('--network', 'host'), /inet 172\.29\.5\.1\/24/);
      assert.match(seen('--network', 'host'), /^search builds\.test$/m, "the daemon's setting");
      assert.match(seen(), /^search builds\.test$/m);
      const joined = docker('run', '-d', '--network', 'builds', 'ubuntu', 'sleep', '1000');
      assert.match(seen('--network', `container:${joined}`), /^nameserver 127\.0\.0\.11$/m);
      docker('rm', '-f', joined);
      assert.doesNotMatch(seen('--network', 'none'), /inet 172/);
      docker('network', 'rm', 'builds');
    },
  );

  await context.test('what dockerd builds: an image without layers, ping, and exceptions in .dockerignore', () => {
    const built = (files: Record<string, string>, tag: string): string => {
      const own = writeContext(files);
      context.after(() => rmSync(own, { recursive: true }));
      return cluster.must('node1', ['env', 'DOCKER_BUILDKIT=0', 'docker', 'build', '-t', tag, own]);
    };
    built({ dockerfile: 'FROM scratch\nLABEL only=this\n' }, 'empty');
    assert.equal(docker('image', 'inspect', '-f', '{{.Config.Labels.only}}', 'empty'), 'this');
    const steps =
      'COPY . /all\nRUN ping -c 1 127.0.0.1 && grep CapEff /proc/self/status && echo files: $(ls -A /all /all/d)';
    const files = { '.dockerignore': '*\n! kept\n!d/*.md', kept: '', lost: '', 'd/a.md': '', 'd/b': '' };
    const output = built({ ...files, Dockerfile: `FROM ubuntu\n${steps}\n` }, 'pinged');
    assert.match(output, /^CapEff:\t00000000a80425fb$/m);
    assert.match(output, /^files: \/all: d kept \/all\/d: a.md$/m);
  });

  await context.test('buildah build and docker load', () => {
    const storage = ['buildah', '--root', join(directory, 'storage'), '--runroot', join(directory, 'run')];
    const scratch = writeContext({ Dockerfile: 'FROM scratch\nCOPY word /word\nCMD ["none"]\n', word: 'x' });
    context.after(() => rmSync(scratch, { recursive: true }));
    const printed = commandsOf('docs/guides/building.md#buildah-and-docker-load', 3).map((line) =>
      cluster.must('node1', `env -C ${scratch} ${line.replace(/^buildah/, storage.join(' '))}`),
    );
    assert.match(printed.join(''), /Loaded image: app:latest/);
    cluster.must('node1', [...storage, 'rmi', '--all', '--force']);
  });

  await context.test('with buildx but no BuildKit, docker build fails and names the remedy', () => {
    const config = writeContext({ 'config.json': JSON.stringify({ cliPluginsExtraDirs: [buildxDirectory()] }) });
    context.after(() => rmSync(config, { recursive: true }));
    const words = ['env', `DOCKER_CONFIG=${config}`, 'docker', 'build', '-t', 'lost', directory];
    const { exitCode, stderr } = cluster.run('node1', words);
    assert.notEqual(exitCode, 0);
    assert.match(stderr, /there is no BuildKit: cannot pull moby\/buildkit:v.*DOCKER_BUILDKIT=0/);
    // A host that has used buildx's implicit builder keeps it.
    docker('create', '--name', 'buildx_buildkit_default', 'ubuntu', 'true');
    assert.match(
      cluster.run('node1', words.slice(0, 3).concat('buildx', 'inspect')).stdout,
      /^Driver: +docker-container$/m,
    );
    docker('rm', 'buildx_buildkit_default');
  });

  await context.test('docker buildx creates its builder, and reaches the program in it', () => {
    // Stands in for BuildKit's image, which needs the internet, and records what buildx asks for.
    const calls = '#!/bin/sh\necho "$@" >> /calls\nexit 0\n';
    const standIn = writeContext({
      Dockerfile: 'FROM ubuntu\nCOPY --chmod=755 buildkitd buildctl /bin/\nENTRYPOINT ["buildkitd"]\n',
      buildkitd: '#!/bin/sh\nexec sleep 1000\n',
      buildctl: calls,
      'config.json': JSON.stringify({ cliPluginsExtraDirs: [buildxDirectory()] }),
    });
    context.after(() => rmSync(standIn, { recursive: true }));
    const buildx = (...words: string[]) =>
      cluster.run('node1', ['env', `DOCKER_CONFIG=${standIn}`, 'timeout', '20', 'docker', 'buildx', ...words]);
    const created = buildx('create', '--name', 'made', '--driver', 'docker-container');
    assert.equal(created.stdout, 'made\n', created.stderr);
    const missing = buildx('inspect', '--bootstrap', 'made');
    assert.match(missing.stdout + missing.stderr, /moby\/buildkit|registry-1\.docker\.io/);
    cluster.must('node1', [
      'env',
      'DOCKER_BUILDKIT=0',
      'docker',
      'build',
      '-t',
      'moby/buildkit:buildx-stable-1',
      standIn,
    ]);
    const { stdout, stderr } = buildx('build', '--builder', 'made', standIn);
    const seen = docker('exec', 'buildx_buildkit_made0', 'cat', '/calls');
    assert.match(seen, /dial-stdio/, stdout + stderr);
    buildx('rm', 'made');
    assert.equal(docker('ps', '-aq', '--filter', 'name=buildx'), '');
  });

  await context.test('a failure says which step failed, and leaves nothing', () => {
    const before = docker('images', '-q');
    const failing = build('-f', join(directory, 'Dockerfile.failing'), '-t', 'never');
    assert.match(failing.stdout, /before/);
    assert.match(failing.stderr, /The command '\/bin\/sh -c echo before; exit 7' returned a non-zero code: 7/);
    assert.notEqual(failing.exitCode, 0);
    assert.match(build('-f', join(directory, 'Dockerfile.missing')).stderr, /nowhere\.invalid/);
    assert.match(build('-q', '-f', join(directory, 'Dockerfile.failing')).stderr, /^before$/m);
    assert.match(build('--cache-from', 'x').stderr, /does not support --cache-from/);
    assert.equal(docker('images', '-q'), before);
    assert.match(docker('builder', 'prune', '-f', '--filter', 'until=24h'), /Total reclaimed space: 0B/);
    assert.match(docker('builder', 'prune', '-f', '--keep-storage', '100GB'), /Total reclaimed space: 0B/);
    assert.match(docker('builder', 'prune', '-f', '--filter', 'until=0s'), /Total reclaimed space: [1-9]/);
    assert.match(docker('builder', 'prune', '-f'), /Total reclaimed space: [1-9]/);
  });
});
