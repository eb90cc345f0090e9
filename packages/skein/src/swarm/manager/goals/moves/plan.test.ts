/** The expected values are from docs/guides/volumes.md and docs/reference/limits.md. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { VolumeMoveSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability, type ServiceSpec } from '../../../../base/swarmkit/gen/specs_pb.js';
import { ResourceRequirementsSchema } from '../../../../base/swarmkit/gen/types_pb.js';
import type { Inventory, NodeVolume } from '../../../rpc/index.ts';
import type { ReadTransaction } from '../../../store/index.ts';
import { claimsIn, newClaim, Phase, State, writeClaims, writeMove } from '../../data/claims.ts';
import { groupOf, ofGeneration, rehome } from '../../data/groups.ts';
import { serviceSpec, TestCluster, withoutFeatures } from '../../testing/cluster.ts';
import { type Change, constrain, taskOf, withVolumes } from '../../testing/volume-specs.ts';
import { MovePlanner } from './plan.ts';

const [MB, GB] = [1e6, 1e9];
const database = (change?: Change) => withVolumes('db', ['data'], { policy: 'wait', change });
/** A node has four. */
const reserveCpus =
  (cpus: bigint): Change =>
  (spec) => {
    taskOf(spec).resources = create(ResourceRequirementsSchema, { reservations: { nanoCpus: cpus * 10n ** 9n } });
  };

/** The services run on n1, where each of their volumes has 100 MB. n2 and n3 are empty. */
class Swarm extends TestCluster {
  readonly inventories = new Map<string, Inventory>();

  constructor(...specs: ServiceSpec[]) {
    super();
    for (const spec of specs) this.start(spec);
    for (const id of ['n2', 'n3']) this.addNode(id);
    for (const id of ['n1', 'n2', 'n3']) this.host(id, {});
    for (const { volume } of this.store.view(claimsIn).all) if (!volume.startsWith('/')) this.copy('n1', volume);
  }

  start(spec: ServiceSpec): void {
    this.control.createService(spec);
    this.run(1_000, 500);
  }

  host(nodeId: string, facts: Partial<Inventory>): void {
    const empty = { volumes: [], arrivals: [], freeBytes: 1_000 * GB, hasRsync: true };
    this.inventories.set(nodeId, { ...empty, ...this.inventories.get(nodeId), ...facts });
  }

  copy(nodeId: string, name: string, facts: Partial<NodeVolume> = {}): void {
    const others = this.inventories.get(nodeId)?.volumes.filter((each) => each.name !== name) ?? [];
    const copy = { name, kind: 'local' as const, options: {}, isEmpty: false, users: [], bytes: 100 * MB, ...facts };
    this.host(nodeId, { volumes: [...others, copy] });
  }

  /** Gives n2 a copy of `data` with this claim. */
  claimed(state: State, service = '', facts: Partial<NodeVolume> = {}): void {
    this.copy('n2', 'data', facts);
    this.store.update((tx) =>
      writeClaims(tx, [...claimsIn(tx).all, newClaim(tx, { volume: 'data', nodeId: 'n2', state, service, slot: 2n })]),
    );
  }

  moving(from: string, to: string, phase = Phase.COPY): void {
    this.store.update((tx) => {
      if (phase === Phase.INSTALL) rehome(tx, groupOf(tx, 'data', from), to, State.MOVED, ofGeneration(1));
      writeMove(tx, create(VolumeMoveSchema, { id: 'm', volumes: ['data'], from, to, phase }));
    });
  }

  /** @returns why the volume cannot move from n1 to n2. */
  obstacle(volume = 'data'): string | undefined {
    return this.store.view((tx) => {
      const [planner, group] = [this.#planner(tx), groupOf(tx, volume, 'n1')];
      return planner.sourceObstacle(group) ?? planner.reserve(group, 'n2');
    });
  }

  drain(nodeId = 'n1') {
    const plan = this.store.view((tx) => this.#planner(tx).drain(nodeId));
    const moves = plan.Moves.map(({ Volumes, NodeID }) => `${Volumes} to ${NodeID}`);
    return { ...plan, moves, tasks: plan.Tasks.map(({ Name }) => Name).sort() };
  }

  #planner(tx: ReadTransaction): MovePlanner {
    return new MovePlanner(tx, this.inventories, this.clock.date());
  }
}

type Setup = (swarm: Swarm) => unknown;
const standalone = { users: [{ name: 'backup', task: '' }] };
const wouldReplace = /host-n2 has another volume data.*"skein volume rm --node host-n2 data"/;

const refusals: [string, Setup, RegExp][] = [
  ...['n1', 'n2'].flatMap((id): typeof refusals => [
    [
      `${id} runs dockerd`,
      (swarm) => swarm.changeNode(id, withoutFeatures),
      RegExp(`host-${id} runs dockerd.*: migrate it`),
    ],
    [
      `${id} is silent`,
      (swarm) => swarm.inventories.delete(id),
      RegExp(`host-${id} does not answer: bring it back.*volume assign`),
    ],
    [`${id} lacks rsync`, (swarm) => swarm.host(id, { hasRsync: false }), RegExp(`host-${id} lacks rsync: install it`)],
  ]),
  [
    'the source lacks the volume',
    (swarm) => swarm.host('n1', { volumes: [] }),
    /host-n1 has no volume data: see "skein volume ls --cluster"/,
  ],
  ...(['mounted', 'free'] as const).map((kind): (typeof refusals)[number] => [
    `the source calls the volume ${kind}`,
    (swarm) => swarm.copy('n1', 'data', { kind }),
    /volume data would stay behind on host-n1.* --leave-behind/,
  ]),
  ['the volume is moving', (swarm) => swarm.moving('n1', 'n3'), /volume data is being moved already: wait/],
  [
    'a standalone container uses the source',
    (swarm) => swarm.copy('n1', 'data', standalone),
    /container backup uses volume data.*: stop it first/,
  ],
  [
    'a global service uses the source',
    (swarm) => {
      swarm.start(serviceSpec('agent', { global: true }));
      const task = swarm.tasks().find((each) => each.slot === 0n && each.nodeId === 'n1') ?? assert.fail();
      swarm.copy('n1', 'data', { users: [{ name: 'agent.n1', task: task.id }] });
    },
    /container agent.n1 uses volume data.*: stop it first/,
  ],
  [
    'another replica has its volume on the target',
    (swarm) => swarm.claimed(State.CURRENT, 'db'),
    /host-n2 has a volume data of its own, for db.2: choose another node/,
  ],
  [
    'a container uses the stale copy',
    (swarm) => swarm.claimed(State.MOVED, '', standalone),
    /host-n2 has a volume data of its own, for backup: choose another node/,
  ],
  [
    'another copy is moving to the target',
    (swarm) => swarm.moving('n3', 'n2'),
    /host-n2 has a volume data of its own, for another move: choose another node/,
  ],
  ['the target has unknown files', (swarm) => swarm.copy('n2', 'data'), wouldReplace],
  [
    'the target has an empty volume with options',
    (swarm) => swarm.copy('n2', 'data', { isEmpty: true, kind: 'mounted' }),
    wouldReplace,
  ],
  ['a failover has left a copy on the target', (swarm) => swarm.claimed(State.LEFT, 'db'), wouldReplace],
  ['the user has given up the copy on the target', (swarm) => swarm.claimed(State.GIVEN_UP), wouldReplace],
  [
    'a removed service has an empty volume on the target',
    (swarm) => swarm.claimed(State.CURRENT, 'gone', { isEmpty: true }),
    wouldReplace,
  ],
  [
    'a removed service has used the stale copy',
    (swarm) => {
      swarm.claimed(State.MOVED);
      swarm.claimed(State.CURRENT, 'gone');
    },
    wouldReplace,
  ],
  [
    'the target is full',
    (swarm) => swarm.host('n2', { freeBytes: 50 * MB }),
    /host-n2 has 50MB free, and the move needs 116MB: make room, or choose another node/,
  ],
  [
    'the target is drained',
    (swarm) =>
      swarm.changeNode('n2', ({ spec }) => Object.assign(spec ?? {}, { availability: NodeSpec_Availability.DRAIN })),
    /host-n2 does not fit: db cannot run there: .*not available/,
  ],
];
for (const [name, setUp, message] of refusals)
  test(`a move is refused if ${name}`, async () => {
    await using swarm = new Swarm(database());
    assert.equal(swarm.obstacle(), undefined);
    setUp(swarm);
    assert.match(swarm.obstacle() ?? 'accepted', message);
  });

const acceptable: [string, Setup][] = [
  [
    'its own task uses the source',
    (swarm) => swarm.copy('n1', 'data', { users: swarm.running().map(({ id }) => ({ name: 'db.1', task: id })) }),
  ],
  ['the target has an empty volume', (swarm) => swarm.copy('n2', 'data', { isEmpty: true })],
  ['an earlier move has left a stale copy on the target', (swarm) => swarm.claimed(State.MOVED)],
  ['an earlier move has failed', (swarm) => swarm.moving('n1', 'n2', Phase.FAILED)],
];
for (const [name, setUp] of acceptable)
  test(`a move is accepted if ${name}`, async () => {
    await using swarm = new Swarm(database());
    setUp(swarm);
    assert.equal(swarm.obstacle(), undefined);
  });

test('a move needs the size on disk and a tenth more: at least 16 MB, and at most 1 GB', async () => {
  await using swarm = new Swarm(database());
  for (const [bytes, needed] of [
    [0, 16 * MB],
    [100 * MB, 116 * MB],
    [5 * GB, 5.5 * GB],
    [50 * GB, 51 * GB],
  ] as const) {
    swarm.copy('n1', 'data', { bytes });
    swarm.host('n2', { freeBytes: needed });
    assert.equal(swarm.obstacle(), undefined, `${bytes} bytes`);
    swarm.host('n2', { freeBytes: needed - 1 });
    assert.match(swarm.obstacle() ?? 'accepted', /make room/, `${bytes} bytes`);
  }
});

test('the other volumes of the tasks are checked, too', async () => {
  await using swarm = new Swarm(withVolumes('db', ['data', 'log']));
  swarm.host('n2', { freeBytes: 200 * MB });
  assert.match(swarm.obstacle() ?? 'accepted', /needs 220MB/);
  swarm.copy('n2', 'log');
  assert.match(swarm.obstacle() ?? 'accepted', /skein volume rm --node host-n2 log/);
  swarm.copy('n1', 'log', standalone);
  assert.match(swarm.obstacle() ?? 'accepted', /container backup uses volume log/);
});

test('a writable bind mount stops a move and a drain, unless it is on shared storage', async () => {
  await using swarm = new Swarm(
    withVolumes('db', ['data', '/srv/db'], { policy: 'wait' }),
    withVolumes('web', ['pages', '/srv/web']),
  );
  swarm.start(withVolumes('logger', ['/srv/log'], { change: constrain('node.id!=n2', 'node.id!=n3') }));
  assert.match(swarm.obstacle() ?? 'accepted', /path \/srv\/db would stay behind on host-n1.* --leave-behind/);
  assert.match(swarm.obstacle('pages') ?? 'accepted', /path \/srv\/web would stay behind/);
  assert.match(swarm.drain().Obstacles.join(), /path \/srv\/log would stay behind/);
  swarm.host('n1', { paths: { '/srv/db': 'shared', '/srv/web': 'shared' } });
  assert.deepEqual([swarm.obstacle(), swarm.obstacle('pages')], [undefined, undefined]);
});

test('the target has to meet the constraints, also of a service that is scaled to zero', async () => {
  await using swarm = new Swarm(database(constrain('node.id!=n2')));
  const refusal = /host-n2 does not fit: db cannot run there: .*constraints/;
  assert.match(swarm.obstacle() ?? 'accepted', refusal);
  swarm.update(swarm.running()[0]?.serviceId ?? '', (spec) => Object.assign(spec.mode.value ?? {}, { replicas: 0n }));
  swarm.run(1_000, 500);
  assert.match(swarm.obstacle() ?? 'accepted', refusal);
});

test('the target needs resources for all tasks that share the volume', async () => {
  const sharing = (name: string) => withVolumes(name, ['data'], { policy: 'share', change: reserveCpus(2n) });
  await using swarm = new Swarm(sharing('db'), sharing('backup'));
  assert.equal(swarm.obstacle(), undefined);
  swarm.start(serviceSpec('other', { change: (spec) => [reserveCpus(1n)(spec), constrain('node.id==n2')(spec)] }));
  assert.match(swarm.obstacle() ?? 'accepted', /host-n2 does not fit: .* cannot run there: insufficient resources/);
});

test('a drain moves linked volumes together, restarts replicated tasks, and lists unused volumes', async () => {
  await using swarm = new Swarm(
    withVolumes('db', ['data', 'log'], { policy: 'share' }),
    withVolumes('shipper', ['log', 'spool'], { policy: 'share' }),
    withVolumes('gone', ['old']),
    serviceSpec('web'),
    serviceSpec('agent', { global: true }),
  );
  swarm.control.removeService(swarm.store.view((tx) => tx.findByName('service', 'gone'))?.id ?? '');
  swarm.inventories.delete('n2');
  const { version } = swarm.store;
  const { Moves, tasks, Unused, Obstacles } = swarm.drain();
  assert.deepEqual(Moves, [{ Volumes: ['data', 'log', 'spool'], NodeID: 'n3', Node: 'host-n3', Bytes: 300 * MB }]);
  assert.deepEqual([tasks, Unused, Obstacles], [['db.1', 'shipper.1', 'web.1'], ['old'], []]);
  assert.equal(swarm.store.version, version);
});

test('a drain of an empty node has nothing to do', async () => {
  await using swarm = new Swarm(database());
  const { Moves, Tasks, Unused, Obstacles } = swarm.drain('n2');
  assert.deepEqual([Moves, Tasks, Unused, Obstacles], [[], [], [], []]);
});

test('a drain spreads the volumes, and promises no disk space twice', async () => {
  await using swarm = new Swarm(...['a', 'b', 'c'].map((name) => withVolumes(name, [`${name}-data`])));
  assert.deepEqual(swarm.drain().moves, ['a-data to n2', 'b-data to n3', 'c-data to n2']);
  for (const id of ['n2', 'n3']) swarm.host(id, { freeBytes: 200 * MB });
  const { moves, Obstacles } = swarm.drain();
  assert.deepEqual(moves, ['a-data to n2', 'b-data to n3']);
  assert.match(
    Obstacles.join(),
    /^no other node can take volume c-data\n {2}host-n2 has 100MB free.*\n {2}host-n3 has 100MB free/,
  );
});

test('a drain promises no processor twice, and names the task that has no other node', async () => {
  await using swarm = new Swarm(
    database(reserveCpus(1n)),
    serviceSpec('web', { replicas: 2, change: reserveCpus(1n) }),
  );
  for (const [id, nanoCpus] of [
    ['n2', 2_000_000_000n],
    ['n3', 1n],
  ] as const)
    swarm.changeNode(id, ({ description }) => Object.assign(description?.resources ?? {}, { nanoCpus }));
  const { moves, Obstacles } = swarm.drain();
  assert.deepEqual([moves, Obstacles.length], [['data to n2'], 1]);
  assert.match(Obstacles.join(), /^web\.[12] can run nowhere else: .*insufficient resources/);
});

test('a drain reports a volume that cannot leave', async () => {
  await using swarm = new Swarm(database());
  swarm.copy('n1', 'data', standalone);
  const { moves, Obstacles } = swarm.drain();
  assert.deepEqual([moves, Obstacles], [[], [swarm.obstacle()]]);
});

test('a repeated drain follows the move that is under way', async () => {
  await using swarm = new Swarm(database());
  swarm.moving('n1', 'n3');
  const { moves, Obstacles } = swarm.drain();
  assert.deepEqual([moves, Obstacles], [['data to n3'], []]);
});

for (const phase of [Phase.COPY, Phase.STOP, Phase.INSTALL])
  test(`a drain is refused while a volume moves to the node, in the phase ${Phase[phase]}`, async () => {
    await using swarm = new Swarm(database());
    swarm.moving('n1', 'n2', phase);
    const { moves, Unused, Obstacles } = swarm.drain('n2');
    assert.deepEqual([moves, Unused], [[], []]);
    assert.match(Obstacles.join(), /^volume data is moving to host-n2: wait for that/);
  });
