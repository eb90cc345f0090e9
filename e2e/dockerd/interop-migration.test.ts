/** Runs docs/operations/migration.md on a Docker swarm: each command as printed there. Around each move, it checks what must not change. */
import assert from 'node:assert/strict';
import { existsSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { writeStackImages } from '../faults/real-stack/images.ts';
import { eventually } from '../support/cluster.ts';
import { chosenDockerd, dockerdSocket } from '../support/dockerd.ts';
import { followGuide } from '../support/guide.ts';
import { MigratingSwarm } from '../support/migration.ts';

const postgres = `chown nobody /data
if [ ! -e /data/PG_VERSION ]; then
  su -s /bin/sh nobody -c "PATH=$PATH; initdb -D /data -U shop --no-sync --no-locale -A password --pwfile /run/secrets/password"
  echo 'host all all all password' >>/data/pg_hba.conf
fi
exec su -s /bin/sh nobody -c "PATH=$PATH; exec postgres -D /data -h '*' -k /tmp"`;

async function deploy(swarm: MigratingSwarm): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-migration-'));
  const images = await writeStackImages(directory.path);
  for (const host of swarm.hosts) for (const archive of Object.values(images)) swarm.docker(host, `load -i ${archive}`);
  // dockerd's default gives a node 15 s, which four of them on a busy machine can miss.
  swarm.docker('node1', 'swarm update --dispatcher-heartbeat 10s');
  swarm.docker('node1', 'node update --label-add disk=ssd node4');
  swarm.docker('node1', 'network create --driver overlay back');
  swarm.docker('node1', 'secret create password -', 'open sesame');
  const create = 'service create --detach --no-resolve-image --network back --secret password'.split(' ');
  const setManagers = (availability: string): void => {
    for (const host of swarm.hosts.slice(0, 3))
      swarm.docker('node1', `node update --availability ${availability} ${host}`);
  };
  // The database begins on the worker. No constraint keeps it there, and all hosts have its image.
  setManagers('pause');
  const database = '--name database --mount source=data,target=/data --stop-signal SIGINT postgres:1 sh -ec';
  swarm.docker('node1', [...create, ...database.split(' '), postgres]);
  await swarm.untilRunning('database', 1);
  setManagers('active');
  swarm.docker('node1', [
    ...create,
    ...'--name web --replicas 4 --stop-signal SIGKILL base:1 sleep infinity'.split(' '),
  ]);
  await swarm.untilRunning('web', 4);
}

/** Asks from a task of `web`, with its secret. Without IPVS, dockerd has no virtual IPs, so this uses the task's name. */
function query(swarm: MigratingSwarm, host: string, sql: string): string {
  const [web = ''] = swarm.docker(host, 'ps --quiet --filter name=^web').split('\n');
  const client =
    'PGPASSWORD=$(cat /run/secrets/password) PGCONNECT_TIMEOUT=5 psql -qAt -h tasks.database -U shop postgres -c "$0"';
  return swarm.docker(host, ['exec', web, 'sh', '-c', client, sql]);
}

/** @returns what users see of the swarm, apart from the number of replicas, which the guide changes. */
function describe(swarm: MigratingSwarm): string[] {
  const formatted = (command: string, format: string): string =>
    swarm.docker('node1', [...command.split(' '), '--format', format]);
  return [
    formatted(`node inspect ${swarm.hosts.join(' ')}`, '{{.ID}} {{.Spec.Labels}} {{.Status.State}}'),
    formatted('service inspect database web', '{{.ID}} {{.CreatedAt}} {{json .Endpoint.VirtualIPs}}'),
    formatted('service ps database', '{{.ID}} {{.Node}} {{.DesiredState}}'),
    formatted('network inspect back', '{{.Id}} {{range .IPAM.Config}}{{.Subnet}}{{end}}'),
    formatted('secret ls', '{{.ID}} {{.Name}}'),
    swarm.docker('node1', 'swarm join-token --quiet worker'),
  ];
}

test('a Docker swarm moves to Skein and back, and loses no row', async (context) => {
  await using swarm = await MigratingSwarm.start('interop-migration', 4, 3, chosenDockerd('26.1'));
  await deploy(swarm);
  const ask = (host: string, sql: string): Promise<string> =>
    eventually(`the database answers ${host}`, () => query(swarm, host, sql), 120_000);
  await ask('node1', 'create table if not exists moves (number int primary key)');
  const original = describe(swarm);
  let rows = 0;
  const move = async (host: string, flags: readonly string[]): Promise<string> => {
    await ask(host, `insert into moves values (${++rows}) on conflict do nothing`);
    const others = (): string[][] => swarm.hosts.filter((each) => each !== host).map((each) => swarm.processes(each));
    const tasks = (): string[] => swarm.processes(host).map((line) => line.replace(/ \d+$/, ''));
    const before = { others: others(), tasks: tasks() };
    // A stopping dockerd sometimes leaves such a device. The second one is the user's.
    for (const link of ['vx-00f001-abcde type vxlan id 61441', 'vx-office type vxlan id 7'])
      swarm.cluster.must(host, `ip link add ${link} dstport 4790`);
    const began = Date.now();
    const output = swarm.migrate(host, flags);
    assert.match(swarm.cluster.must(host, 'ip -br link show type vxlan'), /^vx-office .*\n$/);
    swarm.cluster.must(host, 'ip link delete vx-office');
    context.diagnostic(`${host} ${flags.join(' ')}: the command took ${Date.now() - began} ms`);
    for (const each of new Set([host, 'node1'])) assert.equal(await ask(each, 'select count(*) from moves'), `${rows}`);
    assert.deepEqual({ others: others(), tasks: tasks() }, before);
    await eventually('the swarm is the same', () => assert.deepEqual(describe(swarm), original) ?? true, 60_000);
    return output;
  };
  await followGuide(context, 'operations/migration.md', {
    run: ({ host, command }) => {
      const [program, , ...flags] = command.split(' ');
      if (program === 'docker')
        return swarm.cluster.must(host, ['sh', '-c', `DOCKER_HOST=${dockerdSocket} ${command}`]);
      if (!flags.includes('--dry-run')) return move(host, flags);
      const { stdout, stderr } = swarm.cluster.run(host, swarm.migrateCommand(host, flags));
      assert.ok(!existsSync(swarm.directory(host)));
      return stdout + stderr;
    },
  });
});
