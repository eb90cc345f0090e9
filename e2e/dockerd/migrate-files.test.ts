/** The files of a locked manager, converted from a real dockerd to Skein and back. Both engines must show the same swarm. */

import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import {
  readDockerSwarm,
  readSkeinSwarm,
  writeDockerSwarm,
  writeSkeinSwarm,
} from '../../packages/skein/src/from-docker/swarm/index.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { dockerdSocket, startDockerd } from '../support/dockerd.ts';
import { assertHealthy } from '../support/health.ts';

const password = 'correct horse battery staple';
/** The step of `skein migrate` that follows dockerd's end. dockerd may leave a device that keeps the VNI of ingress. */
const removeLeftovers = `
import { removeDockerLeftovers } from '${import.meta.resolve('../../packages/skein/src/from-docker/host/leftovers.ts')}';
await removeDockerLeftovers('/run/docker', ['docker0', 'docker_gwbridge']);`;

function assertHides(directory: string, ...texts: string[]): void {
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const path = join(directory, name);
    if (!statSync(path).isFile()) continue;
    for (const text of texts) assert.ok(!readFileSync(path).includes(text), `${path} contains ${text}`);
  }
}

for (const version of isLong ? (['20.10', '26.1'] as const) : (['20.10'] as const)) {
  test(`a locked manager of dockerd ${version} becomes Skein's, and returns`, async () => {
    await using cluster = await Cluster.start('migrate-files', 1, { daemons: false });
    const { paths } = cluster.lab.host('node1');
    const [dockerSwarm, skeinSwarm] = [join(paths.data, 'docker/swarm'), join(paths.data, 'swarm')];
    let engine = ['docker', '-H', dockerdSocket];
    const docker = (command: string, input = ''): string =>
      cluster.must('node1', [...engine, ...command.split(' ')], { input }).trim();
    const unlock = async (): Promise<void> => {
      await eventually('the lock', () => docker('info --format {{.Swarm.LocalNodeState}}') === 'locked');
      docker('swarm unlock', `${unlockKey}\n`);
      await eventually(
        'a ready leader',
        () => docker('node ls --format {{.Status}}{{.ManagerStatus}}') === 'ReadyLeader',
      );
    };
    const stop = async (pid: number): Promise<void> => {
      process.kill(pid, 'SIGTERM');
      await eventually('the end of dockerd', () => !existsSync(`/proc/${pid}/exe`), 60_000);
    };
    const create = (name: string, network?: string): void => {
      docker(`secret create ${name} -`, password);
      docker(`config create ${name} -`, name);
      if (network === undefined) docker(`network create -d overlay ${name}`);
      const uses = `--secret ${name} --config ${name} --network ${network ?? name}`;
      docker(`service create -d --no-resolve-image --name ${name} --replicas 0 ${uses} busybox`);
    };
    const view = async (): Promise<string[]> => {
      const names = docker('service ls --format {{.Name}}').split('\n').sort().join(' ');
      const endpoints = `service inspect --format {{.ID}}{{.CreatedAt}}{{.Endpoint.VirtualIPs}} ${names}`;
      await eventually('virtual IPs', () => !docker(endpoints).includes('[]'));
      return [
        endpoints,
        `secret inspect --format {{.ID}}{{.Version}}{{.CreatedAt}} ${names}`,
        `config inspect --format {{.ID}}{{.Spec.Data}} ${names}`,
        `network inspect --format {{.Id}}{{.IPAM.Config}} ${names} ingress`,
        'node inspect --format {{.ID}}{{.Spec.Labels}} self',
        'swarm join-token -q worker',
        'swarm join-token -q manager',
        'swarm unlock-key -q',
      ].map((command) => docker(command));
    };

    const first = await startDockerd(cluster, 'node1', { version });
    docker('swarm init --autolock --advertise-addr 172.31.1.5 --snapshot-interval 10');
    const unlockKey = docker('swarm unlock-key -q');
    docker('node update --label-add zone=a node1');
    for (const name of ['one', 'two', 'gone']) create(name);
    docker('service rm gone');
    const underDocker = await view();
    assert.ok(readdirSync(join(dockerSwarm, 'raft/snap-v3-encrypted')).length > 0);
    await stop(first);
    await assert.rejects(readDockerSwarm(dockerSwarm), /this manager is locked/);
    const state = await readDockerSwarm(dockerSwarm, { unlockKey });
    await writeSkeinSwarm(state, skeinSwarm);
    await assert.rejects(writeSkeinSwarm(state, skeinSwarm), /has the files of a swarm/);
    const keyLine = state.identity.key.split('\n')[1] ?? '';
    assertHides(skeinSwarm, password, keyLine);

    cluster.must('node1', [process.execPath, '--conditions=source', '--input-type=module', '-e', removeLeftovers]);
    await cluster.lab.startDaemon('node1');
    engine = ['docker'];
    await unlock();
    assert.deepEqual(await view(), underDocker);
    create('three');
    const underSkein = await view();
    assert.equal((await readSkeinSwarm(skeinSwarm, { unlockKey })).objects?.services.length, 3);
    await assertHealthy(cluster.lab, []);
    await cluster.lab.stopDaemon('node1', 'SIGINT');
    rmSync(dockerSwarm, { recursive: true });
    await writeDockerSwarm(await readSkeinSwarm(skeinSwarm, { unlockKey }), dockerSwarm);
    rmSync(skeinSwarm, { recursive: true });
    assertHides(dockerSwarm, password, keyLine);

    for (const link of ['docker0', 'docker_gwbridge']) cluster.run('node1', `ip link del ${link}`);
    const second = await startDockerd(cluster, 'node1', { version });
    engine = ['docker', '-H', dockerdSocket];
    await unlock();
    assert.deepEqual(await view(), underSkein);
    // After a race in its unlock, dockerd creates no overlay network (libnetwork agent.go: agentClose).
    create('four', 'three');
    await stop(second);
    const { secrets = [] } = (await readDockerSwarm(dockerSwarm, { unlockKey })).objects ?? {};
    assert.deepEqual(
      secrets.map(({ spec }) => `${spec?.annotations?.name}: ${Buffer.from(spec?.data ?? [])}`),
      ['one', 'two', 'gone', 'three', 'four'].map((name) => `${name}: ${password}`),
    );
  });
}
