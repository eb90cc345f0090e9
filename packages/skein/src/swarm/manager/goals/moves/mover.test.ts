/** The expected values are from docs/guides/volumes.md, docs/reference/limits.md and ADR 0027. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { DurationSchema } from '@bufbuild/protobuf/wkt';
import * as fc from 'fast-check';
import { delay, hasCode } from '../../../../base/index.ts';
import { VolumeMoveSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability as Availability } from '../../../../base/swarmkit/gen/specs_pb.js';
import { Mount_Type, MountSchema, TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import { isLong } from '../../../../base/testing.ts';
import { claimsIn, isUnderWay, movesIn, newClaim, Phase, State, writeClaims, writeMove } from '../../data/claims.ts';
import { setImage, TestCluster } from '../../testing/cluster.ts';
import { MovingCluster, standalone } from '../../testing/moving-cluster.ts';
import { type Change, constrain, containerOf, withVolumes } from '../../testing/volume-specs.ts';

const minute = 60_000;
const database = (policy = 'wait', change?: Change) => withVolumes('db', ['data', 'log'], { policy, change });
const serviceOf = ({ store }: MovingCluster) => store.view((tx) => tx.findByName('service', 'db')) ?? assert.fail();
const update = (cluster: MovingCluster, change: Change) => cluster.update(serviceOf(cluster).id, change);
const scale = (cluster: MovingCluster, replicas: bigint) =>
  update(cluster, (spec) => Object.assign(spec.mode.value ?? {}, { replicas }));
const sleep = ({ clock, signal }: MovingCluster, ms: number) => delay(clock, ms, signal);
const reach = (cluster: MovingCluster, phase: Phase, stepMs = 50) =>
  cluster.until(`the phase is ${Phase[phase]}`, () => cluster.move.phase === phase, stepMs);

async function cutOff(cluster: MovingCluster, nodeId: string): Promise<void> {
  cluster.nodes.get(nodeId).outages += 1;
  await sleep(cluster, 2_000);
  cluster.nodes.get(nodeId).outages -= 1;
}

async function reboot(cluster: MovingCluster, nodeId: string): Promise<void> {
  const boot = cluster.powerOff(nodeId);
  await sleep(cluster, 2_000);
  boot();
}

/** @param listMs how long the source takes to answer the command. The move goes on meanwhile. */
async function cancel(cluster: MovingCluster, listMs: number, from = ''): Promise<void> {
  const { move, nodes } = cluster;
  // Later, the command would choose the stale copy, which is the user's right.
  if (!isUnderWay(move)) return;
  nodes.listMs = listMs;
  await cluster.unlessRefused(cluster.assign(move.from, from));
  nodes.listMs = 10;
}

type Fault = (cluster: MovingCluster) => unknown;

/** A move has to finish despite one of these. */
const survivable = {
  'the leader crashes': (cluster) => cluster.restartLoops(),
  'a deposed leader begins another round': async ({ nodes, signal }) => {
    const round = nodes.rounds.findLast(({ isLast }) => !isLast) ?? assert.fail();
    const broken = nodes.api.copy(round, signal, () => {});
    await broken.catch((error: unknown) => {
      if (!hasCode(error, 'Aborted', 'Unavailable', 'Conflict', 'NotFound')) throw error;
    });
  },
  'an answer is lost': ({ nodes }) => nodes.loseAnswers(),
  'a connection breaks': ({ nodes }) => nodes.breakOrders(),
  'the source is cut off': (cluster) => cutOff(cluster, cluster.move.from),
  'the target is cut off': (cluster) => cutOff(cluster, cluster.move.to),
  'the source reboots': (cluster) => reboot(cluster, cluster.move.from),
  'the target reboots': (cluster) => reboot(cluster, cluster.move.to),
  'the task crashes': (cluster) => {
    for (const { id, nodeId } of cluster.running()) {
      cluster.nodes.get(nodeId).containers.delete(id);
      cluster.report(id, TaskState.FAILED);
    }
  },
  'the service gets another image': (cluster) =>
    update(cluster, (spec) => setImage(spec, `db:${cluster.clock.elapsed()}`)),
  'the service is scaled to zero and back': async (cluster) => {
    scale(cluster, 0n);
    await sleep(cluster, 1_000);
    scale(cluster, 1n);
  },
  'the user removes the source': async (cluster) => {
    const { move, volumes, signal } = cluster;
    if (!isUnderWay(move)) return;
    // While the source is asked, the move may be cancelled. It may also finish, and leave a stale copy.
    const refusal = /is being moved|db\.1 uses volume data|service db may need its data/;
    await volumes.remove('data', move.from, signal).then(
      () => assert.deepEqual([Phase[cluster.move.phase], cluster.validOn('data')], ['DONE', [move.to]]),
      (error) => assert.match(error.message, refusal),
    );
  },
} satisfies Record<string, Fault>;

/** After one of these, a move may also be undone. */
const disruptive = {
  'the user cancels': (cluster) => cancel(cluster, 10),
  'the user cancels with --from': (cluster) => cancel(cluster, 10, cluster.move.from),
  'the user cancels while the source is slow': (cluster) => cancel(cluster, 450),
  'the service is created again': (cluster) => {
    const { id, spec } = serviceOf(cluster);
    cluster.control.removeService(id);
    cluster.control.createService(spec ?? assert.fail());
  },
  'the service gets another volume': (cluster) =>
    update(cluster, ({ task }) => {
      const { mounts } = containerOf(task);
      const source = `extra${mounts.length}`;
      mounts.push(create(MountSchema, { type: Mount_Type.VOLUME, source, target: `/${source}` }));
    }),
} satisfies Record<string, Fault>;

const faults = { ...survivable, ...disruptive };
type FaultName = keyof typeof faults;

/**
 * Moves the database, with faults at the given points, and waits until it writes again.
 * @returns the points that the move has passed.
 */
async function moveWith(cluster: MovingCluster, to: string, plan: readonly (readonly [number, FaultName])[] = []) {
  const points: string[] = [];
  const inject = async (name: FaultName): Promise<void> => {
    // Not within the transaction or the order that has reached the point.
    await sleep(cluster, 0);
    cluster.note(name);
    await faults[name](cluster);
  };
  cluster.nodes.onPoint = (point) => {
    cluster.note(point);
    for (const [at, name] of plan) if (at === points.length) cluster.spawn(inject(name));
    points.push(point);
  };
  await cluster.startMove(to);
  await cluster.until('the move and the faults end', () => cluster.isQuiet);
  cluster.nodes.onPoint = () => {};
  const { phase, from } = cluster.move;
  await released(cluster, phase === Phase.DONE ? to : from);
  return points;
}

async function released(cluster: MovingCluster, nodeId: string): Promise<void> {
  const isUpToDate = ({ spec }: { spec?: Parameters<typeof containerOf>[0] }) =>
    containerOf(spec).mounts.length === containerOf(serviceOf(cluster).spec?.task).mounts.length;
  await cluster.until(
    `the database runs on ${nodeId} alone`,
    () => cluster.containers().join() === nodeId && cluster.running().some(isUpToDate),
  );
  for (const [volume, writes] of cluster.acknowledged) {
    assert.deepEqual(cluster.validOn(volume), [nodeId]);
    assert.deepEqual(cluster.nodes.get(nodeId).read(volume), writes);
  }
}

/** The target has a stale copy, on which a task that starts too early would run. */
async function afterOneMove(policy?: string): Promise<MovingCluster> {
  const cluster = await MovingCluster.with(database(policy));
  await moveWith(cluster, 'n2');
  return cluster;
}

const round = (name: string) =>
  ['is ordered', 'transfers data', 'transfers log', 'is on the disk', 'is confirmed'].map((step) => `${name} ${step}`);
const allPoints = [
  ...round('round'),
  'a container has stopped',
  ...round('last round'),
  ...['installation is ordered', 'data is installed', 'log is installed'],
];

test('a move copies, stops the task, copies the rest, and keeps the source as a stale copy', async () => {
  await using cluster = await MovingCluster.with(database());
  assert.deepEqual(await moveWith(cluster, 'n2'), allPoints);
  assert.deepEqual([cluster.move.phase, cluster.move.stops, cluster.move.error], [Phase.DONE, 1, '']);
  const { Volumes } = await cluster.finish(cluster.volumes.list(cluster.signal));
  assert.deepEqual(
    Volumes.map(({ Name, NodeID, State, Users }) => `${Name} ${NodeID} ${State} ${Users.includes('db.1')}`),
    ['data n1 stale false', 'log n1 stale false', 'data n2 current true', 'log n2 current true'],
  );
  const kept = cluster.nodes.get('n1').read('data');
  assert.deepEqual(kept, cluster.acknowledged.get('data')?.slice(0, Math.max(1, kept.length)));
  await cluster.until('the hidden directory is gone', () => cluster.nodes.get('n2').arrivals.size === 0);
});

for (const name of Object.keys(faults) as FaultName[])
  test(`no write is lost if, at any point of a move, ${name}`, async () => {
    // One cluster for all points is cheaper.
    await using cluster = await afterOneMove();
    for (const [at, point] of allPoints.entries()) {
      const to = cluster.validOn('data')[0] === 'n1' ? 'n2' : 'n1';
      await removeGivenUp(cluster, to);
      await moveWith(cluster, to, [[at, name]]);
      if (name in survivable) assert.equal(Phase[cluster.move.phase], 'DONE', `${point}: ${cluster.move.error}`);
    }
  });

/** A cancelled installation leaves a copy that no move replaces. */
async function removeGivenUp(cluster: MovingCluster, nodeId: string): Promise<void> {
  await cluster.pass(500);
  const claims = cluster.store.view(claimsIn).all;
  for (const { volume } of claims.filter((claim) => claim.nodeId === nodeId && claim.state === State.GIVEN_UP)) {
    const hasArrived = cluster.nodes.get(nodeId).volumes.has(volume);
    await cluster.finish(cluster.volumes.remove(volume, nodeId, cluster.signal)).catch((error) => {
      // The survey may be the first to drop the claim of a copy that never arrived.
      if (hasArrived || !hasCode(error, 'NotFound')) throw error;
    });
  }
}

test('no write is lost in a seeded series of moves with several faults each', async () => {
  const fault = fc.tuple(fc.nat(2 * allPoints.length), fc.constantFrom(...(Object.keys(faults) as FaultName[])));
  const move = fc.record({ target: fc.nat(1), plan: fc.array(fault, { minLength: 2, maxLength: 8 }) });
  const moves = fc.array(move, { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.property(fc.constantFrom('wait', 'share'), moves, async (policy, series) => {
      await using cluster = await MovingCluster.with(database(policy));
      for (const { target, plan } of series) {
        const to = ['n1', 'n2', 'n3'].filter((id) => !cluster.validOn('data').includes(id))[target] ?? assert.fail();
        await removeGivenUp(cluster, to);
        await moveWith(cluster, to, plan);
      }
      await cluster.restartLoops();
      await cluster.until('no hidden directory is left', () =>
        cluster.nodes.all.every(([, node]) => node.arrivals.size === 0),
      );
    }),
    { numRuns: isLong ? 300 : 10 },
  );
});

test('a move survives two crashes of the leader at one point', async () => {
  await using cluster = await MovingCluster.with(database());
  const crash = [allPoints.indexOf('a container has stopped'), 'the leader crashes'] as const;
  await moveWith(cluster, 'n2', [crash, crash]);
  assert.equal(Phase[cluster.move.phase], 'DONE');
});

test('a service with the policy follow waits for its move, too', async () => {
  await using cluster = await afterOneMove('follow');
  await moveWith(cluster, 'n1', [[allPoints.indexOf('last round is on the disk'), 'the target is cut off']]);
  assert.deepEqual([cluster.move.phase, cluster.move.stops], [Phase.DONE, 2]);
});

test('slow rounds end when they get no shorter, and their bytes add up', async () => {
  await using cluster = await MovingCluster.with(database());
  cluster.nodes.transferMs = 1_500;
  const id = await cluster.startMove('n2');
  await reach(cluster, Phase.STOP, 250);
  assert.deepEqual(
    cluster.nodes.rounds.map(({ isLast }) => isLast),
    [false, false, false],
  );
  const lastRound = [...(cluster.nodes.get('n2').arrivals.get(id)?.values() ?? [])].flatMap(({ writes }) => writes);
  assert.ok(cluster.volumes.move(id).Copied > lastRound.length, `${cluster.volumes.move(id).Copied} bytes`);
});

test('a move names the round that runs, and the last one only after the task has stopped', async () => {
  await using cluster = await MovingCluster.with(database());
  cluster.nodes.transferMs = 1_500;
  const id = await cluster.startMove('n2');
  const seen = new Set<string>();
  await cluster.until(
    'the move ends',
    () => {
      const { Phase: phase, Round: round } = cluster.volumes.move(id);
      if (round) seen.add(`${phase} ${round.Number} with a container on [${cluster.containers()}]`);
      return cluster.isQuiet;
    },
    50,
  );
  const live = [1, 2, 3].map((number) => `copying ${number} with a container on [n1]`);
  assert.deepEqual([...seen], [...live, 'stopping 4 with a container on []']);
});

test('the target installs nothing until the other managers have stored the switch', async (t) => {
  await using cluster = await MovingCluster.with(database());
  const stored = Promise.withResolvers<void>();
  t.mock.method(cluster.store, 'settled', async () => cluster.move.phase === Phase.INSTALL && (await stored.promise));
  await cluster.startMove('n2');
  await reach(cluster, Phase.INSTALL);
  await cluster.pass(2_000);
  assert.deepEqual([...cluster.nodes.get('n2').volumes.keys()], []);
  stored.resolve();
  await released(cluster, 'n2');
});

for (const nodeId of ['n1', 'n2'])
  test(`a move from n1 to n2 is given up after ${nodeId} has been dead for five minutes`, async () => {
    await using cluster = await MovingCluster.with(database());
    await cluster.startMove('n2');
    await cluster.until('the last round runs', () => cluster.nodes.rounds.length === 2, 50);
    const boot = cluster.powerOff(nodeId);
    await cluster.pass(5 * minute - 10_000, 5_000);
    assert.deepEqual([cluster.move.phase, cluster.containers()], [Phase.COPY, nodeId === 'n1' ? [] : ['n1']]);
    await cluster.pass(20_000, 5_000);
    assert.deepEqual(
      [cluster.move.phase, cluster.move.error],
      [Phase.FAILED, nodeId === 'n1' ? 'n1 does not answer' : 'host-n2 is down'],
    );
    boot();
    await released(cluster, 'n1');
    await cluster.until('the hidden directory is gone', () => cluster.nodes.get('n2').arrivals.size === 0);
  });

const closings: Record<string, [(cluster: MovingCluster) => void, RegExp]> = {
  'is drained': [
    (cluster) =>
      cluster.changeNode('n2', ({ spec }) => Object.assign(spec ?? {}, { availability: Availability.DRAIN })),
    /n2 was drained/,
  ],
  'is paused': [
    (cluster) =>
      cluster.changeNode('n2', ({ spec }) => Object.assign(spec ?? {}, { availability: Availability.PAUSE })),
    /n2 was paused/,
  ],
  'is excluded by a new constraint': [
    (cluster) => update(cluster, constrain('node.id!=n2')),
    /n2 no longer fits.*constraints/,
  ],
};
for (const [what, [close, error]] of Object.entries(closings))
  for (const phase of [Phase.COPY, Phase.STOP])
    test(`the database stays if the target ${what} in the phase ${Phase[phase]}`, async () => {
      await using cluster = await MovingCluster.with(database());
      const [before] = cluster.running();
      await cluster.startMove('n2');
      await reach(cluster, phase, 5);
      close(cluster);
      await reach(cluster, Phase.FAILED, 2_000);
      await cluster.until('the database runs', () => cluster.containers().length > 0);
      assert.match(cluster.move.error, error);
      assert.deepEqual([cluster.containers(), cluster.validOn('data')], [['n1'], ['n1']]);
      assert.equal(
        cluster.running()[0]?.id === before?.id,
        phase === Phase.COPY,
        'only a stop that had begun replaces it',
      );
    });

test('a round that succeeds starts the five minutes again', async () => {
  await using cluster = await MovingCluster.with(database());
  const target = cluster.nodes.get('n2');
  await cluster.startMove('n2');
  for (const outage of [1, 2]) {
    target.outages = 1;
    await cluster.pass(3 * minute, 5_000);
    assert.equal(Phase[cluster.move.phase], 'COPY', `outage ${outage}`);
    target.outages = 0;
    await reach(cluster, Phase.STOP);
  }
  await released(cluster, 'n2');
});

test('a move is given up after it has stopped the task three times', async () => {
  await using cluster = await MovingCluster.with(database());
  cluster.nodes.onPoint = (point) => point === 'last round is on the disk' && cluster.nodes.breakOrders();
  await cluster.startMove('n2');
  await reach(cluster, Phase.FAILED, 250);
  assert.deepEqual([cluster.move.stops, cluster.move.error], [3, 'the connection broke']);
  await released(cluster, 'n1');
});

test('the last round waits for the grace period of a task, but not longer', async () => {
  const patient: Change = ({ task }) => {
    containerOf(task).stopGracePeriod = create(DurationSchema, { seconds: 90n });
  };
  await using cluster = await MovingCluster.with(database('wait', patient));
  cluster.stops = () => false;
  await cluster.startMove('n2');
  await cluster.pass(90_000, 5_000);
  assert.deepEqual([cluster.move.phase, cluster.move.stops, cluster.nodes.rounds.length], [Phase.STOP, 1, 1]);
  await cluster.until('the stop fails', () => /^task \w+ has not stopped$/.test(cluster.move.error));
  assert.deepEqual(cluster.validOn('data'), ['n1']);
});

test('an installation is never given up, and assigning the volume to the source undoes it', async () => {
  await using cluster = await MovingCluster.with(database());
  await cluster.startMove('n2');
  await reach(cluster, Phase.INSTALL);
  cluster.powerOff('n2');
  await cluster.pass(6 * minute, 10_000);
  assert.deepEqual([cluster.move.phase, cluster.move.error], [Phase.INSTALL, 'n2 does not answer']);
  assert.deepEqual([cluster.validOn('data'), cluster.containers()], [['n2'], []]);
  await cluster.finish(cluster.assign('n1'));
  assert.equal(cluster.move.phase, Phase.FAILED);
  await released(cluster, 'n1');
});

test('cancelling an installation also returns a volume that the service no longer mounts', async () => {
  await using cluster = await MovingCluster.with(database());
  await cluster.startMove('n2');
  await reach(cluster, Phase.INSTALL);
  cluster.powerOff('n2');
  update(cluster, ({ task }) => containerOf(task).mounts.pop());
  await cluster.finish(cluster.assign('n1'));
  await released(cluster, 'n1');
});

test('during an installation, the volume can be assigned to a third node, but not to the target', async () => {
  await using cluster = await MovingCluster.with(database());
  await cluster.startMove('n2');
  await reach(cluster, Phase.INSTALL);
  cluster.powerOff('n2');
  for (const to of ['n2', 'n3'])
    await assert.rejects(cluster.finish(cluster.assign(to)), to === 'n2' ? /in place yet: wait/ : /has no volume data/);
  assert.deepEqual([cluster.move.phase, cluster.validOn('data')], [Phase.INSTALL, ['n2']]);
  for (const [volume, writes] of cluster.acknowledged)
    cluster.nodes.get('n3').volumes.set(volume, { writes: [...writes] });
  await cluster.finish(cluster.assign('n3'));
  await released(cluster, 'n3');
});

test('a cancellation that the end of the move overtakes is refused, because the target may have new writes', async () => {
  await using cluster = await MovingCluster.with(database());
  await cluster.startMove('n2');
  cluster.nodes.listMs = 4_000;
  await assert.rejects(
    cluster.finish(cluster.assign('n1')),
    /volume data has moved to host-n2 meanwhile: use "skein volume move"/,
  );
  await released(cluster, 'n2');
});

test('a move ends if its service fails over to a new volume', async () => {
  await using cluster = await MovingCluster.with(database('follow'));
  cluster.isChecked = false;
  await cluster.startMove('n2');
  cluster.powerOff('n1');
  await reach(cluster, Phase.FAILED, 250);
  assert.match(cluster.move.error, /volume data have left host-n1/);
  assert.deepEqual([cluster.validOn('data'), cluster.containers()], [['n3'], ['n3']]);
});

/** Each of these makes a move pointless or harmful, with the message that ends it. */
const conflicts: [string, Fault, RegExp][] = [
  [
    'a slot has left data on the target',
    ({ store }) =>
      store.update((tx) => {
        const left = newClaim(tx, { volume: 'log', nodeId: 'n2', service: 'other', slot: 1n, state: State.LEFT });
        writeClaims(tx, [...claimsIn(tx).all, left]);
      }),
    /used volume log on host-n2/,
  ],
  [
    'a standalone container uses the source',
    ({ nodes }) => nodes.get('n1').containers.set(standalone, ['log']),
    /backup uses volume log/,
  ],
];
for (const [name, conflict, message] of conflicts)
  test(`a move ends at once if, during its last round, ${name}`, async () => {
    await using cluster = await MovingCluster.with(database());
    cluster.nodes.onPoint = (point) => point === 'last round is on the disk' && conflict(cluster);
    await cluster.startMove('n2');
    await reach(cluster, Phase.FAILED);
    assert.match(cluster.move.error, message);
    assert.equal(cluster.move.stops, 1);
    cluster.nodes.get('n1').containers.delete(standalone);
    await released(cluster, 'n1');
  });

test('if the target is removed during the last round, the sealed source waits for the user', async () => {
  await using cluster = await MovingCluster.with(database());
  cluster.nodes.onPoint = (point) =>
    point === 'last round is on the disk' && cluster.store.update((tx) => tx.delete('node', 'n2'));
  await cluster.startMove('n2');
  await reach(cluster, Phase.FAILED);
  assert.match(cluster.move.error, /n2 was removed/);
  await cluster.until('the task says why it waits', () =>
    cluster.tasks().some(({ status }) => status?.err.includes('was replaced by a copy on')),
  );
  await cluster.finish(cluster.assign('n1'));
  await released(cluster, 'n1');
});

test('a move does not replace files that appear on the target meanwhile', async () => {
  await using cluster = await MovingCluster.with(database());
  await cluster.startMove('n2');
  cluster.nodes.get('n2').volumes.set('log', { writes: [-1] });
  await reach(cluster, Phase.FAILED);
  assert.match(cluster.move.error, /volume log with files already/);
  assert.deepEqual(cluster.nodes.get('n2').read('log'), [-1]);
  await released(cluster, 'n1');
});

test('the store keeps all moves under way, and only the latest ended ones', async () => {
  await using cluster = new TestCluster();
  const write = (id: string, phase: Phase) =>
    cluster.store.update((tx) => writeMove(tx, create(VolumeMoveSchema, { id, phase })));
  write('slow', Phase.INSTALL);
  const ended = Array.from({ length: 25 }, (_, index) => `m${index}`);
  for (const id of ended) for (const phase of [Phase.COPY, Phase.DONE]) write(id, phase);
  assert.deepEqual(
    cluster.store.view(movesIn).map(({ id }) => id),
    [...ended.slice(-20), 'slow'],
  );
});
