/**
 * Every key of daemon.json has an effect that this test observes, with the real docker command and Debian's
 * docker-registry. The keys are in packages/skein/src/daemon/configuration, the probes in e2e/core/configuration.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';
import { type Probe, probesFor, specimen } from './configuration/probes.ts';

const node = process.execPath;

test('daemon.json', async (context) => {
  await using cluster = await Cluster.start('configuration', 1, { daemons: false });
  const { address = '' } = cluster.lab.hosts()[0] ?? {};
  const host = cluster.lab.host('node1');
  const dir = join(host.paths.data, 'files');
  mkdirSync(dir, { recursive: true });
  const shell = (script: string, timeoutMs = 60_000): string => {
    const line = `address=${address} dir=${dir}; ${script}`;
    const { stdout, stderr } = cluster.run('node1', ['bash', '-c', `{ ${line}; } 2>&1`], { timeoutMs });
    return stdout + stderr;
  };
  /** Starts a program on the host. Its output goes to a file in the host's /run. */
  const start = (words: string[], log: string, environment: NodeJS.ProcessEnv = {}) => {
    const { file, arguments: args } = host.enter(words);
    const output = openSync(join(host.paths.run, log), 'w');
    const env = { ...host.environment, ...environment };
    const child = spawn(file, args, { stdio: ['ignore', output, output], env });
    const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
    return {
      log: () => readFileSync(join(host.paths.run, log), 'utf8'),
      [Symbol.asyncDispose]: async () => {
        child.kill();
        await ended;
      },
    };
  };
  const startRegistries = async (breaks: number) => {
    const program = join(import.meta.dirname, 'configuration/registries.ts');
    const registries = start([node, program, address, dir], 'registries.log', { BREAKS: String(breaks) });
    await eventually('the registries', () => /^ready$/m.test(registries.log()));
    return registries;
  };
  const startDaemon = async (settings: object) => {
    writeFileSync(join(host.paths.run, 'own.json'), JSON.stringify(settings));
    const daemon = start([skeinBinary, 'daemon', '--config-file', '/run/own.json'], 'own.log');
    const socket = join(host.paths.run, 'skein.sock');
    await eventually(
      () => `the daemon: ${daemon.log()}`,
      () => existsSync(socket),
    );
    return daemon;
  };

  const probes = Object.entries(probesFor(address, dir)).filter(
    (entry): entry is [string, Probe] => typeof entry[1] === 'object',
  );
  const settingsOf = (chosen: [string, Probe][]): object =>
    Object.fromEntries(chosen.map(([name, { value }]) => [name, value]));
  const check = async ([name, { host: command, prints }]: [string, Probe]): Promise<void> => {
    await context.test(name, () => assert.match(shell(command), prints));
  };
  writeFileSync(join(dir, 'wrapped'), '#!/bin/sh\necho "$@" >>/run/wrapped.log\nexec runc "$@"\n', { mode: 0o755 });
  const denied = { names: ['mkdir', 'mkdirat'], action: 'SCMP_ACT_ERRNO' };
  writeFileSync(join(dir, 'seccomp.json'), JSON.stringify({ defaultAction: 'SCMP_ACT_ALLOW', syscalls: [denied] }));
  const isFirst = ([, { run }]: [string, Probe]): boolean => run === undefined;
  {
    await using _registries = await startRegistries(0);
    await using daemon = await startDaemon(settingsOf(probes.filter(isFirst)));
    await cluster.importUbuntu(['node1']);
    const image = '$address:5001/library/mirrored';
    // Three layers, one more than may be downloaded at a time.
    const layer = (name: string): string =>
      `docker run --name ${name} ${image} touch /${name}; docker commit ${name} ${image}`;
    const layers = ['one', 'two'].map(layer).join('; ');
    shell(
      `docker tag ubuntu ${image}; ${layers}; docker push ${image}; docker rm one two; docker rmi ${image}; docker image prune -f`,
    );
    shell(`docker run -d --name ${specimen} ubuntu sleep 1000`);
    for (const probe of probes.filter(isFirst)) await check(probe);
    shell(`docker rm -f ${specimen}`);

    await context.test('SIGHUP reloads the file; an invalid one changes nothing', async () => {
      const reload = async (settings: object, line: RegExp): Promise<string> => {
        writeFileSync(join(host.paths.run, 'own.json'), JSON.stringify(settings));
        shell('kill -HUP $(cat /run/own.pid)');
        await eventually(
          () => `${line}: ${daemon.log()}`,
          () => line.test(daemon.log()),
        );
        return shell('docker info -f "{{.Labels}} {{.Debug}}"');
      };
      const settings = { ...settingsOf(probes.filter(isFirst)), labels: ['disk=hdd'], debug: false, mtu: 1300 };
      assert.match(await reload(settings, /"keys":\["mtu"\]/), /disk=hdd\] false/);
      assert.match(await reload({ label: [] }, /did you mean \\"labels\\"/), /disk=hdd\] false/);
    });
  }
  // The second run has a containerd of its own, and registries that need more than an address.
  shell(`mount -t tmpfs none /etc/docker; mkdir -p /etc/docker/certs.d/$address:5000; cd /etc/docker/certs.d/$address:5000
    cp $dir/ca.crt $dir/client.cert $dir/client.key .`);
  const containerd = ['containerd', '--address', '/run/own-containerd.sock', '--root', `${dir}/containerd`];
  await using _containerd = start([...containerd, '--state', '/run/own-containerd'], 'containerd.log');
  await eventually('containerd', () => existsSync(join(host.paths.run, 'own-containerd.sock')));
  await using _registries = await startRegistries(99);
  shell('mkdir $dir/second; mount -t tmpfs -o size=100m none $dir/second');
  await using _daemon = await startDaemon({
    ...settingsOf(probes.filter((probe) => !isFirst(probe))),
    hosts: ['unix:///run/skein.sock', `tcp://${address}`],
    tlsverify: false,
    tlscert: `${dir}/server.cert`,
    tlskey: `${dir}/server.key`,
    'data-root': `${dir}/second`,
    'cgroup-parent': '/skein-lab/configuration/own',
    'host-cgroup': '/skein-lab/configuration/host',
    'registry-mirrors': [`http://${address}:5002`, `http://${address}:5001`],
    'insecure-registries': [5001, 5002, 5003, 5004].map((port) => `${address}:${port}`),
  });
  await context.test('a registry with its own authority and client certificates', () => {
    assert.match(shell('docker pull $address:5000/library/mirrored'), /Downloaded newer image/);
    assert.match(shell('rm -r /etc/docker/certs.d/*; docker pull $address:5000/library/mirrored'), /unknown authority/);
  });
  await context.test('basic and token authentication', () => {
    for (const port of [5003, 5004]) {
      const image = `$address:${port}/library/mirrored`;
      assert.match(shell(`docker pull ${image}`), /pull access denied|no basic auth credentials|unauthorized/);
      const login = `docker --config /run/cli login -u ann $address:${port}`;
      assert.match(shell(`${login} -p wrong`), /unauthorized/);
      assert.match(shell(`${login} -p secret`), /Login Succeeded/);
      assert.match(shell(`docker --config /run/cli pull ${image}`), /Status: /);
      assert.match(shell(`docker --config /run/cli push ${image}`), /digest: sha256/);
      const skein = `${skeinBinary} --config /run/own-cli`;
      assert.match(shell(`echo secret | ${skein} login -u ann --password-stdin $address:${port}`), /Login Succeeded/);
      assert.match(shell(`${skein} pull ${image}`), /Status: /);
    }
  });
  await context.test('a mirror that breaks off downloads is replaced by the next one', () => {
    shell('docker rmi -f $(docker images -q); sleep 1');
    assert.match(shell('docker pull mirrored; grep broke /run/registries.log'), /Downloaded newer image.*broke off/s);
  });
  for (const probe of probes.filter((probe) => !isFirst(probe))) await check(probe);
  await context.test('a full disk is named, leaves nothing half created, and can be emptied', () => {
    const list = 'docker ps -aq; docker volume ls -q; docker network ls -q';
    shell('docker create --name old $(docker images -q | head -1) true; docker volume create old');
    const before = shell(list);
    shell('cat /dev/zero >$dir/second/filler');
    for (const command of ['create $(docker images -q | head -1) true', 'volume create new', 'network create new']) {
      const full = new RegExp(
        `no space left on device.* The file system at ${dir}/second has 0\\.0% of its space left: `,
      );
      assert.match(shell(`docker ${command}`), full);
    }
    assert.equal(shell(list), before);
    assert.equal(shell('docker rm old; docker volume rm old'), 'old\nold\n');
  });
});
