/** Dockerfiles from which buildah alone makes a wrong image with exit code 0. Expected: the image that BuildKit makes. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';

test('the classic builder makes the right image, or fails with the remedy', async (context) => {
  await using cluster = await Cluster.start('classic-builder', 1);
  const directory = mkdtempSync(join(tmpdir(), 'skein-classic-'));
  context.after(() => rmSync(directory, { recursive: true }));
  const write = (name: string, text: string): void => writeFileSync(join(directory, name), text);
  const docker = (...words: string[]): string => cluster.must('node1', ['docker', ...words]).trim();
  const build = (steps: string, ...flags: string[]) => {
    write('Dockerfile', `FROM ubuntu AS first\n${steps}\n`);
    return cluster.run('node1', ['env', 'DOCKER_BUILDKIT=0', 'docker', 'build', '-t', 'made', ...flags, directory]);
  };
  const built = (steps: string, ...flags: string[]): string => {
    const { exitCode, stdout, stderr } = build(steps, ...flags);
    assert.equal(exitCode, 0, stdout + stderr);
    return docker('images', '-q', 'made');
  };
  const output = (steps: string, script: string): string => docker('run', '--rm', built(steps), 'sh', '-c', script);

  await context.test('RUN changes a volume of the stage, and one of the base image', () => {
    const steps = 'VOLUME /data\nRUN mkdir -p /data && echo x > /data/x && chown 1000 /data';
    assert.equal(output(steps, 'cat /data/x; stat -c %u /data'), 'x\n1000');
    docker('tag', 'made', 'base');
    assert.equal(output('FROM base\nRUN echo y >> /data/x', 'cat /data/x'), 'x\ny');
    assert.equal(docker('inspect', '-f', '{{json .Config.Volumes}}', 'made'), '{"/data":{}}');
  });

  await context.test('a step runs again when its mounted files change, and only then', () => {
    const ofContext = 'WORKDIR /app\nRUN --mount=type=bind,source=f,target=f cp f /g';
    const ofStage = 'COPY f /f\nFROM ubuntu\nRUN --mount=type=bind,from=first,source=f,target=/f cp /f /g';
    for (const text of ['1', '2', '1']) {
      write('f', text);
      for (const steps of [ofContext, ofStage]) assert.equal(output(steps, 'cat /g'), text, steps);
    }
    const before = built(ofContext);
    write('other', '');
    assert.equal(built(ofContext), before);
  });

  await context.test('a writable mount leaves the context as it is', () => {
    write('f', 'old');
    const steps = 'RUN --mount=type=bind,target=/m,rw cp /m/f /g && echo new > /m/f\nCOPY f /f';
    assert.equal(output(steps, 'cat /f /g'), 'oldold');
  });

  await context.test('an earlier stage gets the labels of each build', () => {
    for (const value of ['1', '2']) {
      built('RUN true\nFROM ubuntu', '--target', 'first', '--label', `a=${value}`);
      assert.equal(docker('inspect', '-f', '{{.Config.Labels.a}}', 'made'), value);
    }
  });

  await context.test('a secret or an agent is missing, unless it is optional or its stage is unused', () => {
    assert.match(build('RUN --mount=type=secret,id=token true').stderr, /mounts the secret "token".*with BuildKit/);
    assert.match(build('RUN --mount=type=ssh true').stderr, /mounts the ssh "default".*with BuildKit/);
    built('RUN --mount=type=ssh true\nFROM ubuntu\nRUN --mount=type=secret,id=token,required=false true');
    assert.match(build('COPY --chmod=+x f /f').stderr, /For newer syntax, build with BuildKit/);
  });

  await context.test("a Dockerfile cannot take the host's network by itself", () => {
    // buildah 1.28 lacks the flag.
    assert.match(build('RUN --network=host true').stderr, /needs docker build --network host|For newer syntax/);
  });

  await context.test("a Dockerfile's own list of ignored files applies", () => {
    write('.env', 'KEY=1');
    write('Dockerfile.dockerignore', '.env\nDockerfile*\nother');
    assert.equal(output('COPY . /c', 'ls -A /c'), 'f');
    write('.dockerignore', 'other');
    assert.match(build('COPY . /c').stdout, /\.dockerignore applies as well as Dockerfile\.dockerignore/);
  });

  await context.test("the error has a step's exit code, and the cache can be removed", () => {
    write('Dockerfile', 'FROM ubuntu\nRUN exit 7\n');
    const request = `tar -C ${directory} -c Dockerfile | curl -s --unix-socket /run/skein.sock -T - -X POST http://skein/build`;
    assert.match(cluster.must('node1', ['sh', '-c', request]), /"errorDetail":\{"code":7,/);
    assert.match(docker('builder', 'prune', '-f'), /Total reclaimed space: [1-9]/);
  });
});
