/** Runs docs/operations/migration.md on a Docker swarm: each command as printed there. Around each move, it checks what must not change. */

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { eventually } from '../support/cluster.ts';
import { type DockerdVersion, dockerdSocket } from '../support/dockerd.ts';
import { followGuide } from '../support/guide.ts';
import { MigratingSwarm } from '../support/migration.ts';
import * as database from './migrate/postgres.ts';

async function deploy(swarm: MigratingSwarm): Promise<void> {
  await database.loadImages(swarm);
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
  swarm.docker('node1', [
    ...create,
    ...'--name database --mount source=data,target=/data'.split(' '),
    ...database.server,
  ]);
  await swarm.untilRunning('database', 1);
  setManagers('active');
  swarm.docker('node1', [
    ...create,
    ...'--name web --replicas 4 --stop-signal SIGKILL base:1 sleep infinity'.split(' '),
  ]);
  await swarm.untilRunning('web', 4);
}

/** Asks from a task of `web`, which has the secret. @returns the number of rows, after adding `row` unless it is there. */
function countRows(swarm: MigratingSwarm, host: string, row: number): string {
  const [web = ''] = swarm.docker(host, 'ps --quiet --filter name=^web').split('\n');
  return swarm.docker(host, ['exec', web, 'sh', '-ec', database.client, `${row}`]);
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

async function followMigration(context: TestContext, version: DockerdVersion): Promise<void> {
  await using swarm = await MigratingSwarm.start('interop-migration', 4, 3, version);
  await deploy(swarm);
  const ask = (host: string, row: number): Promise<string> =>
    eventually(`the database answers ${host}`, () => countRows(swarm, host, row), 120_000, 1_000);
  await ask('node1', 0);
  const original = describe(swarm);
  let rows = 1;
  const move = async (host: string, flags: readonly string[]): Promise<string> => {
    await ask(host, rows++);
    const others = (): string[][] => swarm.hosts.filter((each) => each !== host).map((each) => swarm.processes(each));
    const tasks = (): string[] => swarm.processes(host).map((line) => line.replace(/ \d+$/, ''));
    const before = { others: others(), tasks: tasks() };
    // A stopping dockerd sometimes leaves such a device. The second one is the user's.
    for (const link of ['vx-00f001-abcde type vxlan id 61441', 'vx-office type vxlan id 7'])
      swarm.cluster.must(host, `ip link add ${link} dstport 4790`);
    const output = swarm.migrate(host, flags);
    assert.match(swarm.cluster.must(host, 'ip -br link show type vxlan'), /^vx-office .*\n$/);
    swarm.cluster.must(host, 'ip link delete vx-office');
    for (const each of new Set([host, 'node1'])) assert.equal(await ask(each, 0), `${rows}`);
    assert.deepEqual({ others: others(), tasks: tasks() }, before);
    await eventually('the swarm is the same', () => assert.deepEqual(describe(swarm), original) ?? true, 60_000, 1_000);
    if (host === 'node1' && flags.length === 0)
      assert.match(swarm.cluster.must(host, 'skein volume ls --cluster'), /^data +node4 .* current +database\.1$/m);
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
}

for (const version of ['26.1', '20.10'] as const)
  test(`a swarm of dockerd ${version} moves to Skein and back, and loses no row`, (context) =>
    followMigration(context, version));
