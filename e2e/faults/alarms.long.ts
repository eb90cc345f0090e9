/** The timeline and the webhook of three managers. SKEIN_MINUTES changes the duration of the ordinary work. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Timeline } from '../../packages/skein/src/base/engine-api/index.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { commandsOf } from '../support/guide.ts';
import { killHost } from '../support/kill-host.ts';
import { until } from '../support/patience.ts';
import { commandOf } from '../support/upgrade.ts';
import { Webhook, webhookToken } from '../support/webhook.ts';
import { OrdinaryWork } from './alarms/ordinary-work.ts';
import { shell } from './failures/disk.ts';
import { dataRoot, startWithOwnDisks } from './failures/own-disk.ts';

const minutes = Number(process.env.SKEIN_MINUTES ?? 3);
/** Within this time, the manual promises an alarm. */
const alarmMs = 180_000;
const managers = ['node1', 'node2', 'node3'];

const timelineOf = async (cluster: Cluster, host: string): Promise<Timeline> =>
  JSON.parse(await cluster.mustAsync(host, 'skein timeline --format json'));

const leaderOf = (cluster: Cluster): Promise<string> =>
  until('a manager leads', async () => {
    const nodes = await cluster.mustAsync('node1', 'docker node ls --format {{.Hostname}}/{{.ManagerStatus}}');
    return /(\w+)\/Leader/.exec(nodes)?.[1];
  });

async function setWebhook(cluster: Cluster, host: string): Promise<Webhook> {
  const webhook = await Webhook.start(cluster);
  const commands = commandsOf('docs/operations/monitoring.md#alarms', 2);
  await shell(cluster, host, ['cd /run', `echo ${webhook.address} >webhook.txt`, ...commands].join('\n'));
  assert.partialDeepStrictEqual(webhook.messages(), [{ state: 'test' }]);
  return webhook;
}

/** Waits for so many alarms. @returns all. */
async function alarmsOf(webhook: Webhook, count: number): Promise<string[]> {
  const begin = performance.now();
  await eventually(`alarm ${count} arrives`, () => webhook.alarms().length >= count, alarmMs, 1_000);
  console.log(`after ${Math.round((performance.now() - begin) / 1000)} s: ${webhook.alarms().at(-1)}`);
  return webhook.alarms();
}

test('ordinary work and an upgrade send no alarm', { timeout: (minutes + 15) * 60_000 }, async () => {
  assert.ok(minutes > 0, `SKEIN_MINUTES=${process.env.SKEIN_MINUTES}: use a number above 0`);
  await using cluster = await Cluster.start('alarms-work', 4, { skein: commandOf('0.5.0'), managers: 3 });
  const work = new OrdinaryWork(cluster);
  await work.deploy();
  const end = performance.now() + minutes * 60_000;
  const webhook = await setWebhook(cluster, 'node2');
  for (const host of [...managers, 'node4']) await work.restart(host);
  // Even a slow machine does each kind of work.
  for (let round = 0; round === 0 || performance.now() < end; round++)
    for (const [name, step] of work.round(round)) {
      if (round > 0 && performance.now() > end) break;
      console.log(`${new Date().toISOString().slice(11, 19)} ${name}`);
      await step();
      // In a long run, leaders also last long enough to look several times.
      await sleep(Math.min(minutes * 500, 30_000));
    }
  const isCalm = async (): Promise<boolean> => (await cluster.runAsync('node1', 'skein doctor')).exitCode === 0;
  await until('the doctor passes', isCalm).finally(() => console.log(cluster.must('node1', 'skein timeline')));
  assert.deepEqual(webhook.alarms(), []);
});

test("the leader's full disk sends one alarm, and one at its end", { timeout: 900_000 }, async () => {
  await using cluster = await startWithOwnDisks('alarms-disk', 3, 3);
  const webhook = await setWebhook(cluster, 'node2');
  const leader = await leaderOf(cluster);
  const root = dataRoot(cluster, leader);
  await shell(cluster, leader, `mount -o remount,size=400m ${root}; cat /dev/zero >${root}/filler || true`);
  const [began = ''] = await alarmsOf(webhook, 1);
  assert.match(began, new RegExp(`^FAIL: ${leader}: the disk of \\S+ is full`));
  await shell(cluster, leader, `rm ${root}/filler; mount -o remount,size=1g ${root}`);
  const [, ...later] = await alarmsOf(webhook, 2);
  assert.match(later.join('\n'), new RegExp(`^ENDED: ${leader}: the disk of \\S+ is full\n.*\n.*$`));
  const timeline = await cluster.mustAsync('node3', `skein timeline --node ${leader}`);
  assert.match(timeline, /FAIL .* is full\n.* ended: .* is full/s);
});

test('the timeline outlives its leader, and the last manager sends an alarm', { timeout: 900_000 }, async (t) => {
  await using cluster = await Cluster.start('alarms-leader', 3, { managers: 3 });
  cluster.skipFinalChecks();
  const leader = await leaderOf(cluster);
  const [second = '', last = ''] = managers.filter((host) => host !== leader);
  const webhook = await setWebhook(cluster, last);
  const values = { variable: 'value-of-the-variable', secret: 'content-of-a-file' };

  await t.test('a webhook that fails is reported without its address', async () => {
    await cluster.mustAsync(last, `skein swarm update --alert-webhook ${webhook.address}/wrong`);
    const { exitCode, stderr } = await cluster.runAsync(last, 'skein swarm test-alert');
    assert.deepEqual([exitCode, /status 404/.test(stderr), stderr.includes(webhookToken)], [1, true, false], stderr);
    assert.match((await cluster.runAsync(last, 'skein doctor')).stdout, /the webhook for alarms fails/);
    await cluster.mustAsync(last, 'skein swarm update --alert-webhook -', { input: `${webhook.address}\n` });
  });

  await t.test('a crash loop is one entry, and nothing shows a secret', async () => {
    await cluster.mustAsync(last, 'docker secret create key -', { input: values.secret });
    const flags = `--detach --no-resolve-image --restart-delay 1s --secret key --env KEY=${values.variable}`;
    const script = 'echo refused $KEY and $(cat /run/secrets/key); exit 3';
    await shell(cluster, last, `docker service create ${flags} --name crashing ubuntu sh -c '${script}'`);
    await until('it has failed often', async () => {
      return (await cluster.mustAsync(last, 'docker service ps crashing')).split('Failed').length > 3;
    });
    await cluster.mustAsync(last, 'docker service rm crashing');
    const { Entries } = await timelineOf(cluster, last);
    const [failed, ...others] = Entries.filter(({ Kind }) => Kind === 'task-failed');
    assert.match(failed?.Detail ?? '', /last output: refused \*\*\* and \*\*\*$/);
    assert.deepEqual([Number(failed?.Count) > 2, others], [true, []]);
    const timeline = commandsOf('docs/operations/monitoring.md#what-happened-last-night', 1);
    const commands = ['docker info', 'docker secret ls', 'docker events --since 1 --until 0s', ...timeline];
    const facts = 'curl -s --unix-socket /run/skein.sock http://localhost/swarm http://localhost/skein/facts';
    const logs = managers.map((host) => readFileSync(cluster.lab.host(host).paths.log, 'utf8'));
    const shown = [await shell(cluster, leader, [...commands, facts].join('; ')), ...logs].join('\n');
    for (const hidden of [webhookToken, 'skein-timeline', ...Object.values(values)])
      assert.ok(!shown.includes(hidden), hidden);
  });

  await t.test('the next leader has the whole timeline', async () => {
    await cluster.mustAsync(last, 'docker service create --detach --no-resolve-image --replicas 0 --name late ubuntu');
    killHost(cluster, leader);
    const expected = `crashing was created by \\w+ on ${last}.*crashing was removed.*late was created.*${leader} went down`;
    await until('it has gone on', async () => {
      assert.match(await cluster.mustAsync(second, 'skein timeline'), new RegExp(expected, 's'));
      return true;
    });
    assert.match((await alarmsOf(webhook, 1)).join('\n'), new RegExp(`^FAIL: manager ${leader} `));
  });

  await t.test('without a quorum, the last manager sends an alarm, and shows the timeline', async () => {
    await cluster.lab.stopDaemon(second, 'SIGKILL');
    const [, ...later] = await alarmsOf(webhook, 2);
    assert.deepEqual(
      later.map((text) => text.startsWith(`FAIL: ${last} finds no leader`)),
      [true],
    );
    const { stdout, stderr } = await cluster.runAsync(last, 'skein timeline late');
    assert.match(stdout + stderr, /late was created.*WARNING: the latest entries may be missing/s);
    await cluster.lab.startDaemon(second);
    await until('the timeline has the outage', async () =>
      (await cluster.mustAsync(last, 'skein timeline')).includes('the managers have a leader again'),
    );
  });
});
