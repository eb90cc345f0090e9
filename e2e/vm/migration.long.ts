/** `skein migrate` with the package and systemd, there, back, and there for good. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apt, bootDockerServer, untilClocksRun } from './docker-server.ts';
import { Ethernet } from './ethernet.ts';

test('the package takes over from docker.service, survives a reboot, and gives the host back', async (context) => {
  await using ethernet = new Ethernet();
  const server = await bootDockerServer(ethernet, 1);
  const run = async (script: string): Promise<string> => (await server.run(script)).trim();
  const migrate = async (flags = ''): Promise<void> => {
    const output = await run(`skein migrate ${flags}`);
    context.diagnostic(output);
    assert.doesNotMatch(output, /WARNING|another file system/);
  };
  const units =
    'for unit in docker.socket docker skein; do echo $(systemctl is-enabled $unit) $(systemctl is-active $unit); done';
  const facts = `docker info --format '{{.Swarm.NodeID}} {{.Labels}}'; docker exec $(docker ps --quiet --filter name=clock) head -n 1 /data/1`;
  const original = await run(facts);
  const assertOn = async (root: string, states: string): Promise<void> => {
    await untilClocksRun(server, 1);
    assert.equal(await run('docker info --format {{.DockerRootDir}}'), root);
    assert.equal(await run(units), states);
    assert.equal(await run(facts), original);
  };
  const onDockerd = ['/var/lib/docker', 'enabled active\nenabled active\ndisabled inactive'] as const;
  const onSkein = ['/var/lib/skein', 'masked inactive\nmasked inactive\nenabled active'] as const;

  await migrate('--dry-run');
  assert.equal(await run('ls -d /var/lib/skein-migration /etc/skein/daemon.json 2>/dev/null; true'), '');

  // The way back must also work if skeind does not start with dockerd's settings.
  await run(`mkdir -p /etc/systemd/system/skein.service.d
    printf '[Service]\\nExecStartPre=/usr/bin/test ! -e /etc/skein/daemon.json\\n' >/etc/systemd/system/skein.service.d/fault.conf
    systemctl daemon-reload`);
  await assert.rejects(run('skein migrate'), /skeind did not start.*\n.*--undo/);
  await migrate('--undo');
  await assertOn(...onDockerd);
  await run('rm -r /etc/systemd/system/skein.service.d; systemctl daemon-reload');

  await migrate();
  await assertOn(...onSkein);
  await run('busybox wget -q -O /dev/null http://127.0.0.1:9323/metrics');
  await assert.rejects(run(`${apt} purge skein`), /A purge would delete the volumes/);
  await server.reboot();
  await assertOn(...onSkein);

  await migrate('--undo');
  await assertOn(...onDockerd);

  // This task needs longer than the 10 s that a stopping dockerd allows.
  const slowStop = 'trap "sleep 15; echo flushed >/data/log; exit" TERM; while sleep 1; do :; done';
  await run(`docker service create --no-resolve-image --name store --stop-grace-period 90s \\
    --mount source=store,target=/data ubuntu sh -c '${slowStop}'`);
  await migrate();
  assert.equal(await run('cat /var/lib/skein/volumes/store/_data/log'), 'flushed');
  await migrate('--finish');
  await assertOn(...onSkein);
  assert.equal(await run('ls /var/lib/docker'), 'volumes');
  await run(`${apt} purge skein`);
});
