/** Three managers of 0.5.0 and of this version share a store, until the last one is upgraded and the store converts itself. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { Timeline } from '../../packages/skein/src/base/engine-api/index.ts';
import { callApi } from '../support/api.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { changeVersion, commandOf, patienceMs, type Version } from '../support/upgrade.ts';
import { createNotes, script, untilRunning } from './answers.ts';

const managers = ['node1', 'node2', 'node3'];
const tooOld = /runs Skein 0\.5\.0, which cannot open this swarm's store: install the current Skein there/;

test('either release leads until the store converts itself, and 0.5.0 then stays a worker', async (context) => {
  await using cluster = await Cluster.start('upgrade-tables', 4, { skein: commandOf('0.5.0'), managers: 3 });
  const paths = (host: string) => cluster.lab.host(host).paths;
  const ask = async (host: string, path: string, body?: object): Promise<unknown> => {
    const answer = await callApi(paths(host).socket, body ? 'POST' : 'GET', path, body);
    assert.ok(answer.status < 300, JSON.stringify(answer.body));
    return answer.body;
  };
  const run = (text: string, host = 'node1') => script(cluster, host, text, commandOf('0.5.0').join(' '));
  const leader = async (): Promise<string> => {
    const nodes = await run("docker node ls --format '{{.Hostname}} {{.Status}} {{.ManagerStatus}}'");
    assert.equal(nodes.match(/Ready (Leader|Reachable)/g)?.length, 3, nodes);
    assert.match(nodes, /node4 Ready/);
    return /(\w+) Ready Leader/.exec(nodes)?.[1] ?? '';
  };
  const change = async (host: string, version: Version): Promise<void> => {
    await changeVersion(cluster, host, version);
    await eventually(`${host} is back`, () => run('docker node ls', host).then(leader), patienceMs, 500);
  };
  const isConverted = (): boolean =>
    managers.some((host) => readFileSync(paths(host).log, 'utf8').includes('has its new format'));
  const grant = (host: string, Name: string) =>
    ask(host, '/skein/grants', { Name, Key: `SHA256:${Name.padEnd(43, 'A')}`, Role: 'read' });
  const records = async (host: string) => ({
    grants: await ask(host, '/skein/grants'),
    copies: await run("skein volume ls --cluster | cut -c1-60 | awk '{print $1, $2, $3}'", host),
    drain: await ask(host, '/skein/nodes/node4/drain/progress'),
    deployments: ((await ask(host, '/skein/timeline')) as Timeline).Entries.filter(({ Kind }) => /^service/.test(Kind)),
  });
  const inNotes = (host: string, line: string) => run(`docker exec $(docker ps -qf name=^notes) sh -c '${line}'`, host);

  await run(`docker swarm update --dispatcher-heartbeat 1m; ${createNotes}`);
  await untilRunning(cluster, 'notes');
  if ((await run("docker service ps notes --format '{{.Node}}'")) !== 'node4')
    await run('skein volume move notes node4');
  await eventually('the task writes', () => inNotes('node4', 'echo rows | tee /notes/f'), patienceMs, 500);
  await grant('node1', 'old');

  await context.test('a new leader writes what 0.5.0 follows', async () => {
    for (const host of ['node2', 'node3']) await change(host, 'current');
    if ((await leader()) === 'node1') await change('node1', '0.5.0');
    assert.notEqual(await leader(), 'node1');
    await grant('node2', 'new');
    await ask('node2', '/skein/grants/revoke', { Name: 'old', Keys: [] });
    await run('docker service update --detach --label-add by=new notes; skein node drain node4', 'node2');
    await run('docker node update --availability active node4; skein volume move notes node3', 'node2');
    assert.deepEqual(await records('node1'), await records('node2'));
  });
  const before = await records('node2');
  context.diagnostic(JSON.stringify(before));
  assert.partialDeepStrictEqual(before, { grants: { Grants: [{ Name: 'new' }], RevokedNames: ['old'] } });
  const assertKept = async (): Promise<void> => {
    for (const host of managers) assert.deepEqual(await records(host), before);
    assert.equal(await inNotes('node3', 'cat /notes/f'), 'rows');
  };

  await context.test('the managers go back, and 0.5.0 leads with everything', async () => {
    for (const host of ['node2', 'node3']) await change(host, '0.5.0');
    await assertKept();
  });
  await context.test('the store converts itself after the last manager', async () => {
    for (const host of managers) {
      assert.equal(isConverted(), false);
      await change(host, 'current');
    }
    await eventually('the store is converted', isConverted, patienceMs, 500);
    await assertKept();
  });
  await context.test('0.5.0 stays outside of the swarm on a manager, says why, and loses nothing', async () => {
    const containers = await run('docker ps -q', 'node3');
    await changeVersion(cluster, 'node3', '0.5.0');
    const state = () => run("docker info -f '{{.Swarm.LocalNodeState}} {{.Swarm.Error}}'", 'node3');
    const refusal = /^error .*has layout version 5, but this program supports version 4/;
    await eventually('0.5.0 says why', async () => refusal.test(await state()), patienceMs, 500);
    assert.equal(await run('docker ps -q', 'node3'), containers);
    await change('node3', 'current');
    assert.equal(await run('docker ps -q', 'node3'), containers);
    await assertKept();
  });
  await context.test('a worker of 0.5.0 takes a volume, but cannot become a manager', async () => {
    await run('skein volume move notes node4');
    assert.equal(await eventually('it reads', () => inNotes('node4', 'cat /notes/f'), patienceMs, 500), 'rows');
    await assert.rejects(run('docker node promote node4'), tooOld);
    await run('docker service rm notes');
    const join = (await run('docker swarm join-token manager | grep -e --token')).trim();
    await assert.rejects(run(`docker swarm leave; ${join}`, 'node4'), tooOld);
    await run('docker node rm --force node4');
    assert.equal(await run("docker node ls --format '{{.Hostname}}' | xargs"), managers.join(' '));
  });
});
