/** Runs the manual's steps for a bigger disk, on two servers with the package and systemd. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { commandsOf } from '../support/guide.ts';
import { buildPackage } from '../support/package.ts';
import { until } from '../support/patience.ts';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';
import { Ethernet } from '../vm/ethernet.ts';

const writer = `ubuntu sh -c 'trap "echo stopped >>/data/rows; exit 0" TERM; echo started >>/data/rows; sleep 100000 & wait'`;

test('servers move to a bigger disk', async (context) => {
  await using ethernet = new Ethernet();
  const image = join(ethernet.folder, 'ubuntu.tar');
  await writeUbuntuRootfs(image);
  const servers = await Promise.all([ethernet.bootContainer(), ethernet.bootContainer()]);
  const [manager, worker] = servers;
  for (const server of servers) {
    server.give(buildPackage(), 'skein.deb');
    server.give(image, 'ubuntu.tar');
    await server.run(`set -e
      DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends /tmp/share/skein.deb
      docker import /tmp/share/ubuntu.tar ubuntu
      mkdir -p /mnt/big /var/lib/big; mount --bind /var/lib/big /mnt/big`);
  }
  const [token] = /SWMTKN\S+/.exec(await manager.run(`docker swarm init --advertise-addr ${manager.address}`)) ?? [];
  await worker.run(`docker swarm join --token ${token} ${manager.address}:2377`);
  await manager.run(
    `docker service create --no-resolve-image --name db --mode global --mount src=db,dst=/data ${writer}`,
  );
  const steps = `set -e\n${commandsOf('docs/operations/hosts.md#move-to-a-bigger-disk', 6).join('\n')}`;
  const hasRows = (server: typeof manager, rows: string) =>
    until(`${server.name} has its rows`, async () => {
      assert.equal(await server.run('docker exec $(docker ps -q -f name=^db) cat /data/rows'), rows);
      assert.equal(await server.run('cat /mnt/big/skein/volumes/db/_data/rows'), rows);
      return true;
    });
  const createWriter = (name: string) =>
    manager.run(
      `docker service create -d --no-resolve-image --name ${name} --constraint node.role==manager --mount src=${name},dst=/data ${writer}`,
    );
  const tasksOf = (name: string) =>
    manager.run(`docker service ps --no-trunc --format '{{.CurrentState}} {{.Error}}' ${name}`);

  await context.test('the manager follows the manual, while the worker is down', async () => {
    await worker.run('systemctl stop skein');
    assert.match(await manager.run(steps), /^Stopping skein.service\nStopping 1 container\n/);
    await hasRows(manager, 'started\nstopped\nstarted\n');
    await createWriter('fresh');
    await until('a task with a new volume runs', async () => (await tasksOf('fresh')).startsWith('Running'));
    await manager.run('docker service rm fresh');
  });

  await context.test("the worker first tries Docker's routine, which the daemon refuses once", async () => {
    await worker.run(`set -e
      systemctl start skein; systemctl stop skein; cp -a /var/lib/skein /mnt/big/
      mkdir -p /etc/skein; echo '{"data-root": "/mnt/big/skein"}' >/etc/skein/daemon.json`);
    await assert.rejects(worker.run('systemctl start skein'));
    await until('the journal says why', () => worker.run('journalctl -u skein | grep "1 container still writes to"'));
    assert.equal(await worker.run('systemctl show --value -p ActiveState skein'), 'failed\n');
    await assert.rejects(worker.run(steps), /File exists/);
    await worker.run('rm -r /mnt/big/skein');
    assert.match(await worker.run(steps), /You can copy \/var\/lib\/skein now/);
    await hasRows(worker, 'started\nstopped\nstarted\n');
  });

  await context.test('without the disk after a reboot, the daemon waits for it', async () => {
    await manager.reboot();
    await until('the daemon has failed', () => manager.run('journalctl -b -u skein | grep "Failed with result"'));
    await manager.run('mount --bind /var/lib/big /mnt/big');
    await hasRows(manager, 'started\nstopped\nstarted\nstopped\nstarted\n');
  });

  await context.test('a copy of the outdated original is a restore, and waits for the worker', async () => {
    await worker.run('systemctl stop skein');
    await manager.run(`set -e
      skein daemon --stop-containers
      rm -r /mnt/big/skein; rsync -aHAXS --numeric-ids /var/lib/skein.old/ /mnt/big/skein/
      systemctl start skein`);
    await createWriter('doubtful');
    await until('the task waits', async () => (await tasksOf('doubtful')).includes('away since the restore'));
    await worker.run('systemctl start skein');
    await until('the task runs', async () => (await tasksOf('doubtful')).startsWith('Running'));
  });
});
