import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { clone, create } from '@bufbuild/protobuf';
import { type Task, TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { EndpointSpecSchema, type ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  ContainerStatusSchema,
  NodeRole,
  NodeStatus_State,
  NodeStatusSchema,
  TaskState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { messages } from '../model/sessions.ts';
import { isWanted } from '../model/tasks.ts';
import { serviceSpec, setImage, TestCluster } from '../testing/cluster.ts';
import { constrain, label } from '../testing/volume-specs.ts';
import { EndedTasks } from './ended-tasks.ts';
import { changeOf, ServiceListFeed } from './service-list.ts';

function scene(cluster: TestCluster, change?: (spec: ServiceSpec) => void) {
  const host = { answers: true, asked: 0 };
  const answers = async (): Promise<boolean> => {
    host.asked++;
    return host.answers;
  };
  const ended = new EndedTasks({
    ...{ store: cluster.store, clock: cluster.clock, witness: { answers }, signal: new AbortController().signal },
    changed: () => void feed.notice([]),
  });
  const feed: ServiceListFeed = new ServiceListFeed(cluster.store, ended);
  cluster.store.watch((events) => void feed.notice(events));
  const network = cluster.createNetwork('net');
  const { id } = cluster.control.createService(serviceSpec('web', { networks: [network], ...(change && { change }) }));
  cluster.run(1_000);
  const task = (): Task => cluster.tasks(id).find(isWanted) ?? assert.fail();
  const fail = (neverReady: boolean): void => {
    cluster.store.update((tx) => {
      const failed = clone(TaskSchema, task());
      const container = create(ContainerStatusSchema, { neverReady });
      Object.assign(failed.status ?? {}, { state: TaskState.FAILED, container });
      tx.update('task', failed);
    });
    cluster.run(6_000);
  };
  const setDown = (message: string, hostAnswers: boolean): void => {
    cluster.changeNode('n1', (node) => {
      node.status = create(NodeStatusSchema, { state: NodeStatus_State.DOWN, message, hostAnswers });
    });
    cluster.run(1_000);
  };
  const place = (): string => `${network} ${task().networks[0]?.addresses[0]?.split('/')[0]}`;
  const removeNode = (): void => {
    cluster.changeNode('n1', ({ spec, status }) => {
      Object.assign(spec ?? {}, { desiredRole: NodeRole.WORKER });
      Object.assign(status ?? {}, { addr: '192.0.2.1' });
    });
    cluster.control.removeNode('n1', true);
  };
  /** @returns the ended tasks after that time. */
  const pass = async (seconds: number): Promise<Record<string, string>> => {
    for (let second = 0; second < seconds; second++) {
      await setImmediate();
      cluster.run(1_000, 1_000);
    }
    return changeOf(feed.current).endedIds;
  };
  return {
    feed,
    ended,
    host,
    removeNode,
    pass,
    id,
    task,
    fail,
    setDown,
    place,
    listed: () => feed.current.services.get(id),
  };
}

test('the wait goes on between two tasks, unless the label limits it', async () => {
  await using cluster = new TestCluster();
  const { id, listed } = scene(cluster);
  const seen = new Set<string>();
  cluster.store.watch(() => void seen.add(`${listed()?.waitMs} ${listed()?.longestWaitMs}`));
  cluster.update(id, (spec) => setImage(spec, 'web:2'));
  cluster.run(10_000);
  assert.deepEqual([...seen], ['30000 0', '30000 300000']);
  assert.equal(listed()?.longestWaitMs, 0);
  cluster.update(id, label('skein.wait', '5s'));
  seen.clear();
  cluster.update(id, (spec) => setImage(spec, 'web:3'));
  cluster.run(10_000);
  assert.deepEqual([...seen], ['5000 0']);
});

test('updates and kills change nothing in the list while another replica runs', async () => {
  await using cluster = new TestCluster();
  const { feed, id, fail } = scene(cluster, (spec) => Object.assign(spec.mode.value ?? {}, { replicas: 2n }));
  const before = feed.current;
  cluster.update(id, (spec) => setImage(spec, 'web:2'));
  cluster.run(20_000);
  for (let kill = 0; kill < 10; kill++) fail(false);
  assert.equal(feed.current, before);
});

test('no task is expected after two false starts, until the service changes', async () => {
  await using cluster = new TestCluster();
  const { id, fail, listed } = scene(cluster);
  fail(true);
  assert.equal(listed()?.expectsTask, true);
  fail(true);
  assert.deepEqual([listed()?.expectsTask, listed()?.longestWaitMs], [false, 0]);
  cluster.update(id, (spec) => setImage(spec, 'web:2'));
  cluster.run(1_000);
  assert.equal(listed()?.expectsTask, true);
});

test('without a node or without replicas, a service is listed and expects no task', async () => {
  await using cluster = new TestCluster();
  const { feed, id, listed } = scene(cluster, constrain('node.hostname==moon'));
  assert.equal(listed()?.expectsTask, false);
  assert.equal(listed()?.networks[0]?.virtualIps.length, 1);
  const empty = cluster.control.createService(serviceSpec('empty', { replicas: 0 }));
  cluster.run(100);
  assert.equal(feed.current.services.get(empty.id)?.expectsTask, false);
  const sent = feed.current;
  cluster.control.removeService(id);
  const { services, removedIds } = changeOf(feed.current, sent);
  assert.deepEqual({ services, removedIds }, { services: [], removedIds: [id] });
});

test('the label changes the time', async () => {
  await using cluster = new TestCluster();
  const { id, listed } = scene(cluster);
  cluster.update(id, label('skein.wait', '1m30s'));
  assert.equal(listed()?.waitMs, 90_000);
});

test('a port with a scope is listed only with it', async () => {
  await using cluster = new TestCluster();
  const { listed } = scene(cluster, (spec) => {
    spec.endpoint = create(EndpointSpecSchema, { ports: [{ targetPort: 80, publishedPort: 8080 }] });
    label('skein.publish.8080.address', '192.0.2.1')(spec);
  });
  const ports = listed()?.networks.flatMap((network) => network.ports) ?? [];
  assert.deepEqual(
    ports.map(({ publishedPort, scope }) => [publishedPort, scope?.addresses]),
    [[8080, ['192.0.2.1/32']]],
  );
});

test('a replaced task has ended when its host is silent, but not under a silent daemon', async () => {
  await using cluster = new TestCluster();
  const { feed, setDown, place, task } = scene(cluster);
  const [address, { id }] = [place(), task()];
  setDown(messages.heartbeatFailure, true);
  assert.deepEqual(changeOf(feed.current).endedTasks, []);
  setDown(messages.heartbeatFailure, false);
  assert.deepEqual(changeOf(feed.current).endedTasks, [address]);
  assert.deepEqual(changeOf(feed.current).endedIds, { [address]: id });
});

test('a task that nothing replaces has ended when its silent host has missed the heartbeats', async () => {
  await using cluster = new TestCluster();
  const { feed, setDown, place, listed } = scene(cluster, label('skein.failover', 'never'));
  setDown(messages.hostGone, false);
  assert.deepEqual(changeOf(feed.current).endedTasks, []);
  setDown(messages.heartbeatFailure, false);
  assert.deepEqual(changeOf(feed.current).endedTasks, [place()]);
  assert.equal(listed()?.expectsTask, false);
});

test('a task has ended when its dead host is removed before it counts as down', async () => {
  await using cluster = new TestCluster();
  const { host, removeNode, pass, place, task } = scene(cluster);
  const ended = { [place()]: task().id };
  host.answers = false;
  removeNode();
  assert.deepEqual(await pass(3), ended);
});

test('a removed host that lives keeps its tasks, also through a short silence, and is asked for two minutes', async () => {
  await using cluster = new TestCluster();
  const { host, removeNode, pass } = scene(cluster);
  host.answers = false;
  removeNode();
  await pass(1);
  host.answers = true;
  assert.deepEqual(await pass(125), {});
  assert.equal(host.asked, 120);
});

test('with WireGuard, the tasks of a removed host have ended although it lives', async () => {
  await using cluster = new TestCluster();
  const { removeNode, pass, place, task } = scene(cluster);
  cluster.store.update((tx) => tx.update('cluster', { ...cluster.control.cluster(), wireguard: true }));
  const ended = { [place()]: task().id };
  removeNode();
  assert.deepEqual(await pass(3), ended);
});

test('the tasks of a host that is switched off after its removal have ended', async () => {
  await using cluster = new TestCluster();
  const { host, removeNode, pass, place, task } = scene(cluster);
  const ended = { [place()]: task().id };
  removeNode();
  assert.deepEqual(await pass(30), {});
  host.answers = false;
  assert.deepEqual(await pass(4), ended);
});

test('an end that a new daemon reports is listed, and an ordinary one is not', async () => {
  await using cluster = new TestCluster();
  const { feed, ended, fail, place } = scene(cluster);
  fail(false);
  assert.deepEqual(changeOf(feed.current).endedTasks, []);
  const address = place();
  ended.sessionBegan('n1');
  fail(false);
  assert.deepEqual(changeOf(feed.current).endedTasks, [address]);
});
