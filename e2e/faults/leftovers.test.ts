/**
 * After containers, tasks and networks are gone, a host looks as it did before, also if its daemon was killed on the way.
 * dockerd 20.10 leaves things behind here.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLong, testSeed } from '../../packages/skein/src/base/testing.ts';
import { Cluster } from '../support/cluster.ts';
import { until } from '../support/patience.ts';
import { hostState } from './leftovers/host-state.ts';
import { Kills } from './leftovers/kills.ts';
import { rememberRemains } from './leftovers/remains.ts';
import { countingSkein, soak } from './leftovers/soak.ts';

/** many-containers.long.ts has more. */
const containers = 12;
const tasks = isLong ? 40 : 8;
/** Each has seven kills, one for each kind of request. */
const rounds = isLong ? 3 : 1;
const seed = testSeed();
const hosts = ['node1', 'node2'];
/** A published port of the mesh stays for a minute after a daemon with one of its tasks was lost (balancer: lostGraceMs). */
const meshPort = /table ip6? skein-ports|(0\.0\.0\.0|::):8081$/;

test('nothing is left behind', async (t) => {
  await using cluster = await Cluster.start('leftovers', hosts.length, { managers: 1, skein: countingSkein });
  const docker = (words: string): string => cluster.must('node1', `docker ${words}`).trim();
  const kills = new Kills(cluster, seed);
  await kills.warmUp();
  const untilClean = await rememberRemains(cluster, new RegExp(`${meshPort.source}|processes: skein-names`));

  await t.test(`by ${containers} containers that come and go, and the daemon does not grow`, async (step) => {
    step.diagnostic(await soak(cluster, containers));
    await untilClean();
  });

  await t.test(`by ${tasks} tasks and their network, whose subnet is free on request`, async () => {
    docker('network create -d overlay many');
    const subnet = (name: string): string =>
      docker(`network inspect -f {{range.IPAM.Config}}{{.Subnet}}{{end}} ${name}`);
    docker(`service create -d --name many --network many --replicas ${tasks} --stop-signal KILL ubuntu sleep infinity`);
    await until(`${tasks} tasks run`, () => docker('service ls --format {{.Replicas}}') === `${tasks}/${tasks}`);
    const freed = subnet('many');
    docker('service rm many');
    await until('the network is removed', () => docker('network rm many'));
    await untilClean();
    docker('network create -d overlay other');
    assert.notEqual(subnet('other'), freed);
    docker(`network create -d overlay --subnet ${freed} again`);
    assert.equal(subnet('again'), freed);
    docker('network rm other again');
  });

  for (let round = 1; round <= rounds; round++) {
    await t.test(`by kills of skeind, and each request takes effect: seed ${seed}, round ${round}`, async (step) => {
      await kills.play(round, (line) => step.diagnostic(line));
      await untilClean(isLong && round === rounds ? undefined : meshPort);
    });
  }

  await t.test('by hosts that leave the swarm', async () => {
    for (const host of hosts.toReversed()) cluster.must(host, 'docker swarm leave --force');
    for (const host of hosts) {
      const { links = [], nftTables, namespaceFiles } = hostState(cluster, host);
      assert.deepEqual(links.map((link) => link.replace(/@.*/, '')).sort(), ['eth0', 'lo', 'skein0'], host);
      // IP forwarding stays on, and so do the rules that keep it to containers, and those of the default network.
      const tables = nftTables?.filter((table) => !/^table ip6? skein-(guard|local)$/.test(table));
      assert.deepEqual({ tables, namespaceFiles }, { tables: [], namespaceFiles: [] }, host);
    }
  });
});
