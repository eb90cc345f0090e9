import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../../../gossip/src/simulation/seeded-random.ts';
import { NodeStatus_State } from '../../base/swarmkit/gen/types_pb.js';
import { testSeed } from '../../base/testing.ts';
import { webhookOf } from '../../swarm/manager/timeline/index.ts';
import type { Finding } from '../doctor/index.ts';
import { AlarmedCluster, managerIds } from './testing.ts';

const finding = (subject: string, more: Partial<Finding> = {}): Finding => ({
  check: 'host',
  severity: 'fail',
  subject,
  remedy: '',
  about: { nodes: ['host-n2'] },
  ...more,
});
const full = finding('the disk is full');
const missing = finding('web has no task', { check: 'services', about: { services: ['web'] } });
const symptom = { ...missing, symptomOf: full.subject };
const unchecked = (node: string): Finding =>
  finding(`${node} was not checked`, { severity: 'note', unchecked: ['host'], about: { nodes: [node] } });
const bothMessages = ['FAIL: the disk is full', 'ENDED: the disk is full'];

/** Lets the doctor find these for some seconds. @returns the headlines that have arrived meanwhile. */
async function during(cluster: AlarmedCluster, seconds: number, ...findings: Finding[]): Promise<string[]> {
  const before = cluster.received.length;
  cluster.findings = findings;
  await cluster.pass(seconds);
  return cluster.headlines.slice(before);
}

test('a cause sends one message with its symptoms, and one at its end', async () => {
  await using cluster = new AlarmedCluster();
  await during(cluster, 600);
  assert.equal(cluster.looks, 10, 'only the leader looks, once a minute');
  await during(cluster, 600, full, symptom);
  await during(cluster, 50, missing);
  await during(cluster, 600);
  assert.deepEqual(cluster.headlines, bothMessages);
  assert.match(cluster.received[0]?.text ?? '', /^Symptom: web has no task$/m);
  assert.equal(new Set(cluster.received.map(({ id }) => id)).size, 1);
});

test('a cause that becomes a symptom has not ended, and a symptom that stays gets its own message', async () => {
  await using cluster = new AlarmedCluster();
  assert.deepEqual(await during(cluster, 180, missing), ['FAIL: web has no task']);
  assert.deepEqual(await during(cluster, 600, full, symptom), ['FAIL: the disk is full']);
  assert.deepEqual(await during(cluster, 600, missing), ['ENDED: the disk is full']);
  await during(cluster, 7_200);
  assert.deepEqual(await during(cluster, 600, full, symptom), ['FAIL: the disk is full']);
  assert.deepEqual((await during(cluster, 180, full, missing)).at(-1), 'FAIL: web has no task');
});

test('a look that could not check a node ends only the alarms of other nodes', async () => {
  await using cluster = new AlarmedCluster();
  await during(cluster, 180, full);
  assert.deepEqual(await during(cluster, 3_600, unchecked('host-n2')), []);
  assert.deepEqual(await during(cluster, 180, unchecked('host-n3')), ['ENDED: the disk is full']);
});

test('a disk that gets fuller sends a second message, and no end before it has room', async () => {
  await using cluster = new AlarmedCluster();
  const almost = finding('the disk is almost full', { severity: 'warn' });
  for (const each of [almost, full, almost, full]) await during(cluster, 600, each);
  await during(cluster, 180);
  assert.deepEqual(cluster.headlines, ['WARN: the disk is almost full', ...bothMessages]);
});

test('a finding that flaps for a day sends few messages, and takes few entries', async () => {
  await using cluster = new AlarmedCluster();
  for (let round = 0; round < 240; round++) {
    await during(cluster, 180, full);
    await during(cluster, 180);
  }
  await during(cluster, 900);
  assert.deepEqual(cluster.headlines, [...bothMessages, ...bothMessages]);
  assert.equal(cluster.entries.filter(({ Kind }) => Kind.startsWith('finding-')).length, 6);
});

test('a host that has announced its shutdown has five minutes to return', async () => {
  await using cluster = new AlarmedCluster();
  const status = { state: NodeStatus_State.DOWN, vacatedUntilMs: cluster.clock.date() + 60_000 };
  cluster.changeNode('n2', (node) => Object.assign(node.status ?? {}, status));
  const down = finding('host-n2 is down', { check: 'nodes' });
  assert.deepEqual(await during(cluster, 300, down), []);
  assert.deepEqual(await during(cluster, 180, down), ['FAIL: host-n2 is down']);
});

test('alarms go out while the store takes no write, and the timeline catches up', async (t) => {
  await using cluster = new AlarmedCluster();
  await during(cluster, 60);
  const update = t.mock.method(cluster.store, 'update', () => assert.fail('database or disk is full'));
  assert.deepEqual(await during(cluster, 180, full), ['FAIL: the disk is full']);
  assert.deepEqual(await during(cluster, 600, full), []);
  update.mock.restore();
  assert.deepEqual(await during(cluster, 180), ['ENDED: the disk is full']);
  assert.deepEqual(
    cluster.entries.map(({ Text }) => Text),
    ['the disk is full', 'ended: the disk is full'],
  );
});

test('a webhook that fails is noted, and a message is given up after an hour', async () => {
  await using cluster = new AlarmedCluster();
  cluster.webhookFails = true;
  await during(cluster, 4_000, full);
  assert.equal(cluster.store.view(webhookOf)?.failure, 'it has answered with the status 503');
  assert.partialDeepStrictEqual(cluster.entries, [
    { Text: 'the webhook has failed', Count: 15 },
    { Text: 'an alarm was given up, because the webhook fails' },
  ]);
  cluster.webhookFails = false;
  assert.deepEqual(await during(cluster, 180), ['ENDED: the disk is full']);
  assert.equal(cluster.store.view(webhookOf)?.failure, '');
});

test('without a leader, one manager says so, and the next leader records it', async () => {
  await using cluster = new AlarmedCluster();
  cluster.stop('n1');
  cluster.elect(undefined);
  assert.match((await during(cluster, 180)).join('\n'), /^FAIL: host-n2 finds no leader.*$/);
  cluster.start('n1');
  assert.deepEqual(await during(cluster, 600), []);
  cluster.start('n1');
  cluster.elect('n1');
  assert.match((await during(cluster, 600)).join('\n'), /^ENDED: host-n2 finds no leader.*$/);
  assert.partialDeepStrictEqual(cluster.entries, [{ Text: 'the managers have a leader again' }]);
});

test('many causes at once are one message, in which text mentions nobody', async () => {
  await using cluster = new AlarmedCluster();
  const many = Array.from({ length: 30 }, (_, number) => finding(`${number} <!here> @all [a](b)\nFAIL`));
  assert.deepEqual(await during(cluster, 180, ...many), ['30 findings began']);
  assert.match(cluster.received[0]?.text ?? '', /^FAIL: 0 &lt;!here&gt; @\u200ball \[a\]\u200b\(b\)\\nFAIL$/m);
});

test(`each lasting fault sends one pair of messages, whoever leads and however the webhook fails: seed ${testSeed()}`, async () => {
  const { next } = seededRandom(testSeed());
  await using cluster = new AlarmedCluster();
  /** Each trouble lasts under 200 s, and a leader then has time for its look. */
  const disturb = async (): Promise<void> => {
    for (let left = 3; left > 0; left--) {
      const id = managerIds[Math.floor(next() * managerIds.length)] ?? 'n1';
      cluster.webhookFails = next() < 0.4;
      cluster.elect(undefined);
      if (next() < 0.5) cluster.start(id);
      await cluster.pass(next() * 15);
      cluster.elect(id);
      await cluster.pass(next() * 180);
    }
    cluster.webhookFails = false;
    await cluster.pass(500);
  };
  const expected: string[] = [];
  for (let number = 0; number < 20; number++) {
    await during(cluster, next() * 59, finding(`short ${number}`));
    await during(cluster, next() * 60);
    cluster.findings = [finding(`fault ${number}`)];
    await disturb();
    cluster.findings = [];
    await disturb();
    expected.push(`FAIL: fault ${number}`, `ENDED: fault ${number}`);
  }
  assert.deepEqual(cluster.headlines, expected);
});

test('an alarm has no output of a program, but the command that shows it', async () => {
  const possible = [{ cause: 'hunter2 is a script', test: 'head hunter2' }];
  for (const [cause, rest, more] of [
    [
      'task: non-zero exit (1): last output: hunter2',
      'task: non-zero exit (1)\n',
      { possible, remedy: 'head hunter2' },
    ],
    ['unhealthy container: health check: hunter2; last output: hunter2', 'unhealthy container\n'],
    ['health check: hunter2', ''],
    ['failing health check: hunter2', ''],
    ['Caddy refuses the snippet: hunter2', 'Caddy refuses the snippet\n'],
  ] as const) {
    await using cluster = new AlarmedCluster();
    await during(cluster, 180, { ...missing, cause, ...more });
    assert.equal(
      cluster.received[0]?.text.replace(/Sent by .*/, ''),
      `FAIL: web has no task\n${rest}Output: skein timeline web\n`,
    );
  }
});
