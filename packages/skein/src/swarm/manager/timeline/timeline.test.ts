import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../../base/index.ts';
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { ContainerStatusSchema, NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { serviceSpec, setImage, TestCluster } from '../testing/cluster.ts';
import { limits } from './book.ts';
import { nameIn } from './names.ts';
import type { TimelineQuery } from './read.ts';
import { readTimeline } from './read.ts';
import { Recorder } from './recorder.ts';
import { webhookOf } from './webhook.ts';

const hourMs = 3_600_000;

class RecordedCluster extends TestCluster {
  recorder = this.#record();

  #record(): Recorder {
    return new Recorder({ store: this.store, clock: this.clock, logger: silentLogger() });
  }

  changeLeader(): void {
    this.recorder[Symbol.dispose]();
    this.recorder = this.#record();
  }

  timeline = (query?: TimelineQuery) => this.store.view((tx) => readTimeline(tx, query));
  texts = (query?: TimelineQuery) => this.timeline(query).Entries.map(({ Text }) => Text);
  deploy = (spec: ServiceSpec): string => this.recorder.by('alice', () => this.control.createService(spec)).id;

  override async [Symbol.asyncDispose](): Promise<void> {
    this.recorder[Symbol.dispose]();
    await super[Symbol.asyncDispose]();
  }
}

function setEnvironment({ task }: ServiceSpec, ...env: string[]): void {
  if (task?.runtime.case === 'container') task.runtime.value.env = env;
}

test('deployments are stored at once, with who made them and the names of their fields', async () => {
  await using cluster = new RecordedCluster();
  const { control, recorder } = cluster;
  const id = cluster.deploy(serviceSpec('web', { image: 'web:1' }));
  const update = (change: (spec: ServiceSpec) => void) => recorder.by('bob', () => cluster.update(id, change));
  update(() => {});
  update((spec) => Object.assign(spec.mode.value ?? {}, { replicas: 3n }));
  update((spec) => {
    setImage(spec, 'web:2');
    setEnvironment(spec, 'PASSWORD=correct-horse');
  });
  const { meta, spec = assert.fail() } = cluster.service(id);
  recorder.by('bob', () => control.updateService(id, meta?.version?.index ?? 0n, spec, { rollback: 'previous' }));
  recorder.by('carol', () => control.removeService(id));
  assert.deepEqual(
    cluster.timeline({ service: 'web' }).Entries.map(({ Who, Text, Detail }) => [Who, Text, Detail]),
    [
      ['alice', 'web was created', 'image web:1'],
      ['bob', 'web was scaled from 1 to 3', ''],
      ['bob', 'web was updated', 'image web:1 -> web:2; changed: image, env'],
      ['bob', 'web was rolled back', 'image web:2 -> web:1; changed: image, env'],
      ['carol', 'web was removed', 'image web:1'],
    ],
  );
  assert.deepEqual(cluster.texts({ limit: 1 }), ['web was removed']);
});

test('a crash loop is one entry, which is written once a minute', async () => {
  await using cluster = new RecordedCluster();
  let writes = 0;
  cluster.store.watch((events) => {
    writes += events.filter(({ table }) => table === 'event').length;
  });
  cluster.behaviour = () => TaskState.FAILED;
  cluster.deploy(serviceSpec('web', { replicas: 3 }));
  cluster.run(600_000, 1_000);
  const [, failed, ...others] = cluster.timeline().Entries;
  assert.partialDeepStrictEqual(failed, { Text: 'a task of web failed', Nodes: ['host-n1'] });
  assert.deepEqual(others, []);
  assert.ok(Number(failed?.Count) > 30 && writes <= 12, `${failed?.Count} failures, ${writes} writes`);
});

test('nodes join, go down, come back and leave, also under another leader', async () => {
  await using cluster = new RecordedCluster();
  const setStatus = (status: object) => cluster.changeNode('n2', (node) => Object.assign(node.status ?? {}, status));
  cluster.addNode('n2');
  setStatus({ state: NodeStatus_State.DOWN });
  cluster.changeLeader();
  setStatus({ state: NodeStatus_State.READY });
  setStatus({ state: NodeStatus_State.UNKNOWN });
  setStatus({ state: NodeStatus_State.DOWN, vacatedUntilMs: cluster.clock.date() });
  cluster.control.removeNode('n2', true);
  cluster.run(2_000);
  assert.deepEqual(
    cluster.texts({ node: 'host-n2' }).map((text) => text.replace('host-n2 ', '')),
    ['has joined the swarm', 'went down', 'is back', 'has shut down', 'was removed from the swarm'],
  );
});

test('a flood pushes out only its own entries, each is short, and all go after a week', async () => {
  await using cluster = new RecordedCluster();
  cluster.deploy(serviceSpec('db'));
  cluster.recorder.add({ Kind: 'task-failed', Level: 'warn', Text: 'rare', Services: ['db'] });
  for (let number = 0; number < limits.entries + 100; number++) {
    const Detail = 'ü\n'.repeat(1_000);
    cluster.recorder.add({ Kind: 'task-failed', Level: 'warn', Text: `${number}`, Detail, Services: ['noisy'] });
  }
  cluster.clock.advance(1_000);
  const { Entries } = cluster.timeline();
  assert.deepEqual([Entries.length, ...cluster.texts({ service: 'db' })], [limits.entries, 'db was created', 'rare']);
  assert.ok(Entries.every((entry) => Buffer.byteLength(JSON.stringify(entry)) < 1_500));
  cluster.clock.advance(limits.ageMs + hourMs);
  assert.deepEqual(
    cluster.store.view((tx) => tx.rows('event')),
    [],
  );
});

test('a wrong address of the webhook is refused without being quoted', async () => {
  await using cluster = new RecordedCluster();
  for (const address of ['hook.test/TOKEN', 'ftp://hook.test/TOKEN', 'https://hook.test/TOKEN\nx', 'https://[TOKEN'])
    assert.throws(() => cluster.control.setWebhook(address), { message: /^invalid webhook(?!.*TOKEN)/ });
  assert.equal(cluster.store.view(webhookOf), undefined);
});

test('a service is found by its ID and after its removal, and a typo is an error', async () => {
  await using cluster = new RecordedCluster();
  const id = cluster.deploy(serviceSpec('web'));
  const find = (reference: string, stacks?: string[]) =>
    cluster.store.view((tx) => nameIn(tx, 'service', reference, stacks));
  assert.equal(find(id.slice(0, 12)), 'web');
  assert.throws(() => find(id, ['other']), /no service "/);
  cluster.recorder.by('alice', () => cluster.control.removeService(id));
  assert.equal(find('web'), 'web');
  assert.throws(() => find('wbe'), /no service "wbe" exists or has existed/);
});

test('a task that an orderly reboot has stopped is no failure', async () => {
  await using cluster = new RecordedCluster();
  cluster.deploy(serviceSpec('db'));
  cluster.run(1_000);
  const [task = assert.fail()] = cluster.running();
  const container = create(ContainerStatusSchema, { exitCode: 143, stoppedWithHost: true });
  const status = task.status && { ...task.status, state: TaskState.FAILED, container };
  cluster.store.update((tx) => tx.update('task', { ...task, status }));
  cluster.run(2_000);
  const expected = { Level: 'info', Text: 'a task of db was stopped with its host' };
  assert.partialDeepStrictEqual(cluster.timeline().Entries.at(-1), expected);
});
