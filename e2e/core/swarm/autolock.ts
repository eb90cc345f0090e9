/** `docker swarm init --autolock` and everything after it, as an administrator types it. */
import assert from 'node:assert/strict';
import { eventually, pingResult } from '../../support/cluster.ts';
import { inNewSwarm } from './turn.ts';

const keyPattern = /SWMKEY-1-\S+/;
const locked =
  'Error response from daemon: Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.\n';

export const autolock = inNewSwarm(
  'a locked manager keeps its containers, and serves again after docker swarm unlock',
  async ({ cluster, context }) => {
    const must = (command: string, input?: string): string =>
      cluster.must('node1', command, input === undefined ? {} : { input }).trim();
    const refusal = (command: string, input = ''): string => {
      const { exitCode, stdout, stderr } = cluster.run('node1', command, { input });
      assert.notEqual(exitCode, 0, `${command}: ${stdout}`);
      return stderr;
    };
    const state = (): string => must('docker info --format {{.Swarm.LocalNodeState}}');
    const restart = async (signal: 'SIGTERM' | 'SIGKILL'): Promise<void> => {
      await cluster.lab.stopDaemon('node1', signal);
      await cluster.lab.startDaemon('node1');
    };
    const ready = () =>
      eventually(
        'both nodes are ready',
        () => must('docker node ls --format {{.Status}}') === 'Ready\nReady' || undefined,
      );

    const created = must('docker swarm init --autolock --advertise-addr 172.31.1.5');
    let key = keyPattern.exec(created)?.[0] ?? assert.fail(created);
    const token = /SWMTKN\S+/.exec(created)?.[0] ?? assert.fail(created);
    cluster.must('node2', ['docker', 'swarm', 'join', '--token', token, '172.31.1.5:2377']);
    must('docker network create -d overlay front');
    must(
      'docker service create --detach --no-resolve-image --stop-grace-period 1s --name web --network front --replicas 2 ubuntu sleep infinity',
    );
    const running = (host: string) => () => cluster.must(host, 'docker ps -q --filter name=^web').trim() || undefined;
    const container = await eventually('a task runs on node1', running('node1'));
    const started = (): string => must(`docker inspect --format {{.State.StartedAt}} ${container}`);
    const before = started();
    const pid = must(`docker inspect --format {{.State.Pid}} ${container}`);
    const other = await eventually('a task runs on node2', running('node2'));
    const address = cluster.must('node2', [
      ...['docker', 'inspect', '--format', '{{(index .NetworkSettings.Networks "front").IPAddress}}', other],
    ]);
    const ping = await cluster.startPing('node1', pid, address.trim());

    await context.test('after a crash, every command says that the manager is locked', async () => {
      await restart('SIGKILL');
      assert.equal(state(), 'locked');
      assert.match(must('docker info'), /Swarm: locked/);
      for (const command of [
        'node ls',
        'service ls',
        'swarm update --task-history-limit 3',
        'swarm join-token worker',
        'swarm unlock-key',
        'swarm ca',
      ])
        assert.ok(refusal(`docker ${command}`).endsWith(locked), command);
      assert.match(refusal('docker swarm leave'), /Please unlock it first or use `--force`/);
      assert.equal(started(), before);
      assert.equal(must(`docker exec ${container} echo alive`), 'alive');
    });

    await context.test('a wrong key changes nothing, and the right one opens the swarm', async () => {
      assert.match(refusal('docker swarm unlock', 'SWMKEY-1-x\n'), /invalid key string/);
      const wrong = `SWMKEY-1-${'A'.repeat(43)}`;
      assert.match(refusal('docker swarm unlock', `${wrong}\n`), /swarm could not be unlocked: invalid key provided/);
      assert.equal(state(), 'locked');
      must('docker swarm unlock', `${key}\n`);
      await ready();
      assert.match(refusal('docker swarm unlock', `${key}\n`), /swarm is not locked/);
      assert.equal(started(), before);
    });

    await context.test('a rotated key replaces the former one, also with the skein command', async () => {
      const next = must('docker swarm unlock-key --rotate --quiet');
      assert.notEqual(next, key);
      assert.equal(must('docker swarm unlock-key --quiet'), next);
      await restart('SIGTERM');
      assert.match(refusal('skein swarm unlock', `${key}\n`), /invalid key provided/);
      must('skein swarm unlock', `${next}\n`);
      key = next;
      await ready();
    });

    await context.test('without autolock, the manager starts by itself', async () => {
      must('docker swarm update --autolock=false');
      assert.match(refusal('docker swarm unlock-key'), /no unlock key is set/);
      await restart('SIGTERM');
      await ready();
      assert.match(must('docker swarm update --autolock=true'), keyPattern);
      assert.match(must('docker info'), /Autolock Managers: true/);
    });

    await context.test('the container was never restarted, and somebody who lost the key can leave', async () => {
      assert.equal(started(), before);
      const { stdout } = await ping.stop('SIGINT');
      assert.equal(pingResult(stdout).lost, 0, stdout);
      await restart('SIGTERM');
      assert.equal(state(), 'locked');
      must('docker swarm leave --force');
      await eventually('the containers are gone', () => must('docker ps -aq') === '' || undefined);
      assert.match(must('docker swarm init --advertise-addr 172.31.1.5'), /Swarm initialized/);
    });
  },
);
