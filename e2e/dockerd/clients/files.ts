/** `docker cp`, `diff` and `export`. */

import assert from 'node:assert/strict';
import type { Seen } from '../../support/recorded.ts';
import { type Engine, isolated } from './engine.ts';

export async function files(engine: Engine): Promise<Seen> {
  await engine.run('base');
  await engine.exec(
    'base',
    `mkdir -p /d/sub /again/sub /empty /gone; echo x >/d/f; touch /again/a /again/b /again/sub/c /gone/x; ln /d/f /d/hard; mkfifo /d/pipe
     ln -s d /link; ln -s link /chain; ln -s /d/f /tofile; ln -s /missing /dangling; echo app:x:70:71::/:/bin/sh >>/etc/passwd`,
  );
  await engine.must('POST /commit?container=base&repo=files');
  await engine.run('files', { ...isolated, Image: 'files', User: 'app' });
  await engine.exec('files', 'rm -r /again /gone; mkdir -p /again/sub; touch /again/a /again/new');
  const seen: Seen = {};
  const list = "tar -tv --numeric-owner | awk '{ print substr($1, 1, 1), $2, $6 }' | sort -k3 | sed s/^h/-/";
  const curl = 'curl -s --unix-socket $(echo $DOCKER_HOST | cut -c 8-)';
  seen.diff = await engine.shell('docker diff files | sort');
  seen.export = await engine.shell(`docker export files | ${list} | grep -E ' (d/|again|gone|link)'`);
  for (const path of [
    '/d',
    '/d/',
    '/d/.',
    '/link',
    '/link/',
    '/link/.',
    '/chain',
    '/chain/',
    '/link/f',
    '/tofile',
    '/dangling',
  ]) {
    const url = `'http://docker/containers/files/archive?path=${path}'`;
    seen[`archive of ${path}`] = await engine.shell(`${curl} ${url} | ${list}`);
    const header = /Path-Stat: (\S+)/.exec(await engine.shell(`${curl} -I ${url}`))?.[1] ?? '';
    const { name, mode, linkTarget } = JSON.parse(Buffer.from(header, 'base64').toString() || '{}');
    seen[`stat of ${path}`] = { name, mode, linkTarget };
  }
  const copies = {
    'cp -a': 'docker cp -a $t/in files:/empty',
    cp: 'docker cp $t/in files:/empty',
    'pipes and devices': 'mkfifo $t/in/pipe; mknod $t/in/null c 1 3; docker cp $t/in files:/empty',
    'a file over a directory':
      'docker exec -u0 files mkdir -p /empty/in/f/sub; tar -C $t -c in | ' +
      `${curl} -T - 'http://docker/containers/files/archive?path=/empty'`,
    'times of directories':
      'touch -d @1000000000 $t/in; docker cp $t/in files:/empty; docker exec files stat -c %Y /empty/in',
    'a name outside': `tar -C $t -cP --transform s,^in,../in, in | docker cp - files:/empty`,
  };
  for (const [name, script] of Object.entries(copies)) {
    const prepare = 't=$(mktemp -d); mkdir $t/in; echo x >$t/in/f; chown -R 5:6 $t/in';
    seen[name] = [
      await engine.shell(`${prepare}; ${script}; rm -r $t`),
      await engine.exec('files', 'cd /empty; find . -mindepth 1 | sort | xargs -r stat -c "%n %u:%g %F"; rm -rf in'),
    ];
  }
  for (const name of ['base', 'files']) await engine.must(`DELETE /containers/${name}?force=1`);
  return seen;
}

/** A mount that the daemon removes must not stay in a container that binds its data root. */
export async function checkDataRootBind(skein: Engine): Promise<void> {
  const output = await skein.shell(`root=$(docker info -f {{.DockerRootDir}})/shared; mkdir -p $root
    mount -t tmpfs tmpfs $root; mount --make-shared $root; mkdir $root/inner; mount -t tmpfs tmpfs $root/inner; touch $root/inner/old
    docker run -d --name binds --network none -v $root:/root ubuntu sleep 1000 >/dev/null
    docker inspect -f '{{range .Mounts}}{{.Propagation}}{{end}}' binds
    docker exec binds ls /root/inner; umount $root/inner; docker exec binds ls /root/inner
    docker rm -f binds; umount $root; rmdir $root`);
  assert.equal(output, 'rslave\nold\nbinds\n');
}
