/** A stack that the role `deploy` of 0.4.0 has deployed keeps its tasks and its data, although the role now has more limits. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { forcedCommand } from '../core/access/client.ts';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';
import { releaseBinary } from '../support/releases.ts';
import { changeVersion, commandOf, patienceMs, shell } from '../support/upgrade.ts';

const onWorker = `image: ubuntu, command: sleep 9999, stop_signal: KILL, environment: [ROUND=$ROUND],
    deploy: {placement: {constraints: [node.hostname==node2]}, update_config: {monitor: 100ms}}`;
/** The volume `shop_restored` has the stack's prefix, but not its label. */
const file = `services:
  db: {${onWorker}, volumes: ["rows:/rows", "restored:/restored"], secrets: [word]}
  web: {${onWorker}, networks: [default, front]}
networks: {front: {external: true}}
volumes: {rows: {}, restored: {}}
secrets: {word: {file: word}}`;

test('a team of 0.4.0 goes on deploying', async (t) => {
  await using cluster = await Cluster.start('upgrade-teams', 2, { skein: commandOf('0.4.0'), managers: 1 });
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-teams-'));
  writeFileSync(join(directory.path, 'shop.yml'), file);
  writeFileSync(join(directory.path, 'word'), 'word\n');
  const deploy = (round: number, skein = skeinBinary) => {
    const key = forcedCommand(directory.path, '--name ci --role deploy --stack shop --network front', skein);
    const command = `${skein} stack deploy --detach=false --resolve-image never -c ${directory.path}/shop.yml shop`;
    return cluster.mustAsync('node1', ['env', ...key, `ROUND=${round}`, ...command.split(' ')], {
      timeoutMs: patienceMs,
    });
  };
  const tasks = () => shell(cluster, 'node1', 'docker stack ps -q shop | sort');
  const inside = (name: string, line: string) =>
    shell(cluster, 'node2', `docker exec $(docker ps -q -f name=shop_${name}.) sh -c '${line}'`);
  const assertWorks = async (round: number) => {
    assert.equal(
      inside('db', 'echo $ROUND $(cat /rows/a /restored/a /run/secrets/word)'),
      `${round} row restored word`,
    );
    await eventually('web finds db', () => /Address: 10\./.test(inside('web', 'nslookup -type=a db.')));
  };

  shell(cluster, 'node1', 'docker network create -d overlay front');
  shell(cluster, 'node2', 'docker run --rm -v shop_restored:/v ubuntu sh -c "echo restored >/v/a"');
  await deploy(0, releaseBinary('0.4.0'));
  inside('db', 'echo row >/rows/a');

  for (const [round, host] of ['node1', 'node2'].entries()) {
    await t.test(`after the upgrade of ${host}, an unchanged deployment restarts nothing`, async () => {
      const before = tasks();
      await changeVersion(cluster, host, 'current');
      await eventually('the manager answers', () => tasks() !== '', patienceMs);
      await deploy(round);
      await assertWorks(round);
      assert.equal(tasks(), before);
    });
    await t.test('new tasks get the same volumes', async () => {
      await deploy(round + 1);
      await assertWorks(round + 1);
    });
  }
});
