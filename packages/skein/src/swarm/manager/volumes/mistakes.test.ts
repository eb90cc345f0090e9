/** Ordinary mistakes with a database. The expected values are the rules of docs/guides/volumes.md. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { NodeSpec_Availability, ReplicatedJobSchema, type ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { TaskState, UpdateConfig_UpdateOrder, UpdateConfigSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { isAlive, isWanted } from '../tasks.ts';
import { setImage } from '../testing/cluster.ts';
import { World } from '../testing/volume-model/world.ts';
import { emptyDisk } from '../testing/volume-nodes.ts';
import { type Change, constrain, label, type Options, withVolumes } from '../testing/volume-specs.ts';
import { changeClaims, claimsIn, isUnderWay, movesIn, Need, State } from './claims.ts';

const { signal } = new AbortController();
const restartTicks = 20;
const asJob: Change = (spec) => {
  spec.mode = {
    case: 'replicatedJob',
    value: create(ReplicatedJobSchema, { maxConcurrent: 1n, totalCompletions: 1n }),
  };
};
const startFirst: Change = (spec) => {
  spec.update = create(UpdateConfigSchema, { order: UpdateConfig_UpdateOrder.START_FIRST });
};

/** A new swarm whose service `db` has written to `data` on n1. */
class Swarm extends World {
  static async with(options: Options = {}): Promise<Swarm> {
    const swarm = new Swarm((count) => count - 1);
    swarm.volumes.setDefault('wait');
    await swarm.restartLoops();
    await swarm.deploy(withVolumes('db', ['data'], options));
    return swarm;
  }

  async finish<T>(command: Promise<T>): Promise<T> {
    const [result] = await Promise.all([command, this.pass(1)]);
    return result;
  }

  /** @returns the command's warnings. */
  async deploy(spec: ServiceSpec): Promise<string> {
    const warnings = await this.finish(this.volumes.warnings(spec, undefined, signal));
    this.control.createService(spec);
    await this.pass(5);
    return warnings.join('\n');
  }

  id(name = 'db'): string {
    return this.store.view((tx) => tx.findByName('service', name)?.id) ?? assert.fail(name);
  }

  async scale(replicas: bigint): Promise<void> {
    this.update(this.id(), (spec) => Object.assign(spec.mode.value ?? {}, { replicas }));
    await this.pass(6);
  }

  async move(Node: string): Promise<void> {
    await this.finish(this.volumes.startMove({ Volume: 'data', Node, From: '' }, signal));
    while (this.store.view(movesIn).some(isUnderWay)) await this.pass(1);
    await this.pass(5);
  }

  async assign(Node: string, Empty = false): Promise<void> {
    await this.finish(this.volumes.assign({ Volume: 'data', Node, From: '', Empty }, signal));
    this.ledger.giveUp('data');
    await this.pass(restartTicks);
  }

  /** @returns the node, the state and the error of each task that should run. */
  ps(name = 'db'): string {
    const tasks = this.tasks(this.id(name)).filter((task) => isWanted(task) && isAlive(task));
    return tasks
      .map(({ nodeId, status }) => `${nodeId} ${TaskState[status?.state ?? 0]} ${status?.err}`.trim())
      .join('\n');
  }

  async ls(): Promise<string[]> {
    const { Volumes } = await this.finish(this.volumes.list(signal));
    return Volumes.map(({ Name, NodeID, State }) => `${Name.replace(/-.*/, '')} ${NodeID} ${State}`).sort();
  }

  setActive(...active: string[]): void {
    for (const [id] of this.nodes.all)
      this.changeNode(id, ({ spec }) =>
        Object.assign(spec ?? {}, {
          availability: active.includes(id) ? NodeSpec_Availability.ACTIVE : NodeSpec_Availability.DRAIN,
        }),
      );
  }
}

for (const policy of ['wait', 'follow'])
  for (const [ticks, state] of [
    [1, 'READY'],
    [2, 'STARTING'],
  ] as const)
    test(`${policy}: a restored task that is ${state} on its node does not start once a newer copy is known`, async () => {
      await using swarm = await Swarm.with({ policy });
      await swarm.scale(0n);
      swarm.update(swarm.id(), (spec) => Object.assign(spec.mode.value ?? {}, { replicas: 1n }));
      await swarm.pass(ticks);
      assert.equal(swarm.ps(), `n1 ${state}`);
      const restore = swarm.backUp();
      swarm.setHost('n1', 'off');
      await swarm.assign('n2', true);
      await restore();
      swarm.setHost('n1', 'off');
      await swarm.pass(restartTicks);
      swarm.setHost('n1', 'up');
      await swarm.pass(restartTicks);
      assert.match(swarm.ps(), /^PENDING volume data on host-n1 is not the newest copy: host-n2 has a newer one.*$/);
      await swarm.finish(swarm.volumes.assign({ Volume: 'data', Node: 'n2', From: 'n1', Empty: false }, signal));
      await swarm.pass(restartTicks);
      assert.equal(swarm.ps(), 'n2 RUNNING');
    });

for (const policy of ['wait', 'follow', 'share'])
  for (const newest of ['n2', 'n3'])
    test(`${policy}: of two copies that only the disks know, a new service never takes the one before ${newest}'s`, async () => {
      await using swarm = await Swarm.with();
      for (const node of ['n2', 'n3']) {
        const identity = { data: 'same', generation: node === newest ? 2 : 1, owner: 'gone.1' };
        swarm.nodes.get(node).volumes.set('files', { writes: [0], identity });
      }
      await swarm.deploy(withVolumes('heir', ['files'], { policy }));
      if (policy === 'wait') assert.match(swarm.ps('heir'), /^PENDING .* different copies on host-n2, host-n3/);
      else assert.equal(swarm.ps('heir'), `${newest} RUNNING`);
    });

test('volume rm --node leaves a copy alone that turns up after its check', async () => {
  await using swarm = await Swarm.with();
  const { volumes } = swarm.nodes.get('n2');
  const removal = swarm.volumes.remove('data', 'n2', signal);
  volumes.set('data', { writes: [0] });
  await assert.rejects(swarm.finish(removal), /get data: no such volume/);
  swarm.setHost('n2', 'off');
  const blind = swarm.volumes.remove('data', 'n2', signal);
  swarm.setHost('n2', 'up');
  await assert.rejects(swarm.finish(blind), /cannot check volume data on n2: it is down/);
  assert.ok(volumes.has('data'));
});

test('volume rm --node does not trust the store that a copy is stale', async () => {
  await using swarm = await Swarm.with();
  await swarm.move('n2');
  swarm.setHost('n1', 'off');
  const blind = swarm.volumes.remove('data', 'n1', signal);
  swarm.setHost('n1', 'up');
  await assert.rejects(swarm.finish(blind), /cannot check volume data on n1: it is down/);
  assert.ok(swarm.nodes.get('n1').volumes.has('data'));
});

for (const way of ['a failover', 'assign'])
  for (const choice of ['n1', 'n2'])
    test(`a restore forgets that ${way} took a slot to another's copy: only that slot waits, until ${choice} is chosen`, async () => {
      await using swarm = await Swarm.with({ policy: 'follow' });
      swarm.setActive('n1', 'n2');
      await swarm.deploy(withVolumes('other', ['data'], { policy: 'follow', change: constrain('node.id==n2') }));
      const assign = async (Node: string) => {
        await swarm.finish(swarm.volumes.assign({ Volume: 'data', Node, From: 'n1', Empty: false }, signal));
        swarm.ledger.giveUp('data');
      };
      await swarm.scale(0n);
      const restore = swarm.backUp();
      swarm.setHost('n1', 'off');
      if (way === 'assign') await assign('n2');
      await swarm.scale(1n);
      await swarm.pass(restartTicks);
      assert.match(swarm.ps(), /^n2 RUNNING/);
      await restore();
      swarm.setHost('n1', 'up');
      await swarm.scale(1n);
      swarm.update(swarm.id('other'), (spec) => setImage(spec, 'other:2'));
      await swarm.pass(restartTicks);
      assert.match(swarm.ps(), /^PENDING volume data on host-n1 is not the newest copy: host-n2 has a newer one/);
      assert.equal(swarm.ps('other'), 'n2 RUNNING');
      await assign(choice);
      await swarm.pass(restartTicks);
      assert.deepEqual([swarm.ps(), swarm.ps('other')], [`${choice} RUNNING`, 'n2 RUNNING']);
      assert.deepEqual(await swarm.ls(), [`data n1 ${choice === 'n1' ? 'current' : 'stale'}`, 'data n2 current']);
    });

for (const policy of ['wait', 'follow'])
  test(`${policy}: a writer hears of data that has moved to a removed node with only a reader`, async () => {
    await using swarm = await Swarm.with();
    swarm.control.removeService(swarm.id());
    await swarm.pass(6);
    swarm.store.update((tx) => changeClaims(tx, () => []));
    await swarm.deploy(withVolumes('reader', ['data'], { mount: { readOnly: true } }));
    await swarm.move('n2');
    swarm.setHost('n2', 'off');
    await swarm.control.removeNode('n2', true);
    assert.match(
      await swarm.deploy(withVolumes('db', ['data'], { policy })),
      policy === 'wait' ? /has to wait: volume data is on host-n2, which was removed/ : /host-n2 has another volume/,
    );
  });

test('assign --empty also replaces a task that still runs on the copy which it sets aside', async () => {
  await using swarm = await Swarm.with();
  const identity = swarm.nodes.get('n1').volumes.get('data')?.identity ?? assert.fail();
  const successor = { how: 'assigned', nodeId: 'n3', node: 'host-n3', generation: identity.generation + 1 };
  Object.assign(identity, { successor });
  await swarm.finish(swarm.volumes.assign({ Volume: 'data', Node: 'n1', From: 'n1', Empty: true }, signal));
  swarm.ledger.choose('data', '');
  await swarm.pass(restartTicks);
  assert.deepEqual([swarm.ps(), await swarm.ls()], ['n1 RUNNING', ['data n1 current', 'data.replaced n1 untracked']]);
});

test('after a restore, removing the older copy leads the task to the newer one', async () => {
  await using swarm = await Swarm.with();
  const restore = swarm.backUp();
  await swarm.move('n2');
  await restore();
  await swarm.pass(restartTicks);
  const removal = swarm.volumes.remove('data', 'n1', signal, true);
  // A task may be placed before n2 has answered again.
  const claims = await swarm.finish(removal.then(() => swarm.store.view(claimsIn).all));
  assert.deepEqual(
    claims.map(({ nodeId, state }) => [nodeId, state]),
    [['n2', State.CURRENT]],
  );
  await swarm.pass(restartTicks);
  assert.deepEqual([swarm.ps(), await swarm.ls()], ['n2 RUNNING', ['data n2 current']]);
});

test('a move fails if its writer is about to start on a new volume elsewhere', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  swarm.setActive('n2');
  await swarm.pass(4);
  assert.match(swarm.ps(), /^n2 READY/);
  swarm.setActive('n2', 'n3');
  await swarm.move('n3');
  assert.match(swarm.store.view(movesIn)[0]?.error ?? '', /^db.1 is failing over to host-n2/);
  await swarm.finish(swarm.volumes.assign({ Volume: 'data', Node: 'n1', From: '', Empty: false }, signal));
  swarm.ledger.choose('data', 'n1');
  swarm.setActive('n1');
  await swarm.pass(restartTicks);
  assert.equal(swarm.ps(), 'n1 RUNNING');
});

test('no advice leads to the old copy on the target of a move that never arrived', async () => {
  await using swarm = await Swarm.with();
  await swarm.move('n2');
  await swarm.scale(0n);
  const identity = swarm.nodes.get('n2').volumes.get('data')?.identity ?? assert.fail();
  const successor = { how: 'moved', nodeId: 'n1', node: 'host-n1', generation: identity.generation + 1 };
  Object.assign(identity, { successor });
  await swarm.scale(1n);
  assert.match(swarm.ps(), /^PENDING .*: host-n1 has only an older one: compare them/);
});

test('after a restore, the task waits for the newer copy also if the older one is removed while that is away', async () => {
  await using swarm = await Swarm.with();
  const restore = swarm.backUp();
  await swarm.move('n2');
  await restore();
  await swarm.pass(restartTicks);
  swarm.setHost('n2', 'off');
  await swarm.pass(restartTicks);
  await swarm.finish(swarm.volumes.remove('data', 'n1', signal, true));
  await swarm.pass(restartTicks);
  assert.match(swarm.ps(), /^PENDING volume data is on host-n2, which is down/);
  swarm.setHost('n2', 'up');
  await swarm.pass(restartTicks);
  assert.deepEqual([swarm.ps(), await swarm.ls()], ['n2 RUNNING', ['data n2 current']]);
});

for (const latest of ['n1', 'n2', 'n3'])
  test(`of the copies that name a forgotten slot, it returns to the latest one on ${latest}`, async () => {
    await using swarm = await Swarm.with({ policy: 'follow' });
    for (const [id, { volumes }] of swarm.nodes.all) {
      const copy = volumes.get('data') ?? { writes: [0] };
      const generation = (swarm.store.view(claimsIn).all[0]?.generation ?? 0) + (id === latest ? 2 : 1);
      volumes.set('data', { ...copy, identity: { data: id, ...copy.identity, generation, owner: 'other.1' } });
    }
    await swarm.deploy(withVolumes('other', ['data'], { policy: 'follow' }));
    assert.equal(swarm.ps('other'), `${latest} RUNNING`);
  });

test('a job waits for a copy whose writer only the disk knows', async () => {
  await using swarm = await Swarm.with();
  swarm.nodes.get('n2').volumes.set('files', { writes: [0], identity: { data: 'a', generation: 1, owner: 'app.1' } });
  swarm.setActive('n1', 'n3');
  await swarm.deploy(withVolumes('app', ['files']));
  const job = withVolumes('job', ['files']);
  asJob(job);
  await swarm.deploy(job);
  assert.match(swarm.ps('job'), /^PENDING volume files is on host-n2, which is drained/);
});

test('a task that fails over names its old copy, whose writer only the disk knows', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  swarm.nodes.get('n2').volumes.set('data', { writes: [0], identity: { data: 'a', generation: 1, owner: 'app.1' } });
  swarm.setActive('n1');
  assert.match(await swarm.deploy(withVolumes('app', ['data'], { policy: 'follow' })), /the old data is on host-n2/);
});

for (const policy of ['wait', 'follow'])
  test(`${policy}: after the restore of a backup from before a move, the task waits and names the newer copy`, async () => {
    await using swarm = await Swarm.with({ policy });
    const restore = swarm.backUp();
    await swarm.move('n2');
    await restore();
    await swarm.pass(restartTicks);
    assert.match(
      swarm.ps(),
      /^PENDING .* the newest one is on host-n2: use it with "skein volume assign --from host-n1 data host-n2"/,
    );
    assert.deepEqual(await swarm.ls(), ['data n1 left', 'data n2 left']);
    await assert.rejects(swarm.finish(swarm.volumes.remove('data', 'n2', signal)), /add --force/);
    await swarm.finish(swarm.volumes.assign({ Volume: 'data', Node: 'n2', From: 'n1', Empty: false }, signal));
    await swarm.pass(restartTicks);
    assert.deepEqual([swarm.ps(), await swarm.ls()], ['n2 RUNNING', ['data n1 stale', 'data n2 current']]);
  });

test('the source of a move refuses its task while the target is down, and so does a store that knows neither', async () => {
  await using swarm = await Swarm.with();
  const restore = swarm.backUp();
  await swarm.move('n2');
  await restore();
  swarm.setHost('n2', 'off');
  await swarm.pass(restartTicks);
  assert.match(swarm.ps(), /^PENDING volume data on host-n1 was replaced by a copy on host-n2/);
  swarm.store.update((tx) => changeClaims(tx, () => []));
  await swarm.pass(restartTicks);
  assert.match(swarm.ps(), /^PENDING volume data is on host-n2, which is down/);
  swarm.setHost('n2', 'up');
  await swarm.pass(restartTicks);
  assert.equal(swarm.ps(), 'n2 RUNNING');
});

test('a task waits for a missing disk, also after its service was created again, and starts when it is back', async () => {
  await using swarm = await Swarm.with();
  const node = swarm.nodes.get('n1');
  const { disk } = node;
  swarm.setHost('n1', 'off');
  node.disk = emptyDisk();
  swarm.setHost('n1', 'up');
  swarm.control.removeService(swarm.id());
  await swarm.deploy(withVolumes('db', ['data']));
  assert.match(swarm.ps(), /^PENDING volume data on host-n1 is missing: mount its disk/);
  assert.deepEqual(await swarm.ls(), ['data n1 missing']);
  node.disk = disk;
  await swarm.pass(restartTicks);
  assert.equal(swarm.ps(), 'n1 RUNNING');
});

test('removing the service and its volume resets a database, and removing only the volume makes it wait', async () => {
  await using swarm = await Swarm.with();
  const removeVolume = () => {
    const [nodeId = ''] = swarm.store
      .view(claimsIn)
      .all.flatMap(({ state, nodeId }) => (state === State.CURRENT ? nodeId : []));
    swarm.ledger.giveUp('data');
    swarm.nodes.get(nodeId).remove('data');
  };
  await swarm.move('n2');
  swarm.control.removeService(swarm.id());
  await swarm.pass(6);
  removeVolume();
  await swarm.deploy(withVolumes('db', ['data']));
  assert.match(swarm.ps(), /^n[23] RUNNING$/);
  await swarm.scale(0n);
  removeVolume();
  await swarm.scale(1n);
  assert.match(swarm.ps(), /^PENDING volume data on host-n. is missing/);
  await swarm.assign('n1', true);
  assert.deepEqual([swarm.ps(), await swarm.ls()], ['n1 RUNNING', ['data n1 current', 'data.replaced n1 untracked']]);
});

test('a mistyped node removes no valid copy, and gives the task no empty one', async () => {
  await using swarm = await Swarm.with();
  await swarm.move('n2');
  await swarm.scale(0n);
  await assert.rejects(
    swarm.finish(swarm.volumes.remove('data', 'n2', signal)),
    /service db may need its data.* add --force/,
  );
  swarm.nodes.get('n3').volumes.set('data', { writes: [] });
  await assert.rejects(swarm.assign('n3'), /volume data on host-n3 is empty.* --empty/);
  for (const node of ['n1', 'n3']) await swarm.finish(swarm.volumes.remove('data', node, signal));
  await swarm.finish(swarm.volumes.remove('data', 'n2', signal, true));
  assert.deepEqual(await swarm.ls(), []);
});

test('a failover sets a stale copy aside, and calls the copy with the data left', async () => {
  await using swarm = await Swarm.with({ policy: 'follow' });
  await swarm.move('n2');
  const stale = swarm.nodes.get('n1').read('data');
  swarm.setActive('n1');
  await swarm.pass(restartTicks);
  assert.deepEqual(await swarm.ls(), ['data n1 current', 'data n2 left', 'data.replaced n1 untracked']);
  assert.ok(
    !swarm.nodes
      .get('n1')
      .read('data')
      .includes(stale[0] ?? assert.fail()),
  );
});

test('replicas and a reader that fail over to one node get the same new volume', async () => {
  await using swarm = await Swarm.with({ policy: 'follow', replicas: 2 });
  await swarm.deploy(withVolumes('reader', ['data'], { policy: 'follow', mount: { readOnly: true } }));
  swarm.setActive('n3');
  await swarm.pass(restartTicks);
  assert.deepEqual([swarm.ps(), swarm.ps('reader')], ['n3 RUNNING\nn3 RUNNING', 'n3 RUNNING']);
  assert.deepEqual(await swarm.ls(), ['data n1 left', 'data n2 left', 'data n3 current']);
});

test('a copy has one writer, unless services ask to share it', async () => {
  await using swarm = await Swarm.with({ change: label('com.docker.stack.namespace', 'shop') });
  swarm.setActive('n1');
  await swarm.scale(2n);
  assert.match(
    swarm.ps(),
    /^n1 RUNNING\nPENDING volume data on host-n1 belongs to db.1, and a second writer could destroy it/,
  );
  await swarm.scale(1n);
  assert.match(
    await swarm.deploy(withVolumes('copy', ['data'], { policy: 'follow' })),
    /^WARNING: copy.1 has to wait: volume data on host-n1 belongs to db.1/,
  );
  swarm.control.removeService(swarm.id('copy'));
  swarm.control.createService(withVolumes('php', ['data'], { change: label('com.docker.stack.namespace', 'shop') }));
  swarm.clock.advance(0);
  await swarm.pass(1);
  assert.match(swarm.ps('php'), /^n1 /);
});

test('with start-first, the only writer stops first, and the command says so', async () => {
  await using swarm = await Swarm.with({ change: startFirst });
  swarm.update(swarm.id(), (spec) => setImage(spec, 'db:2'));
  await swarm.pass(restartTicks);
  assert.deepEqual([swarm.ps(), swarm.tasks().length], ['n1 RUNNING', 2]);
  assert.match(
    await swarm.deploy(withVolumes('aa', ['one'], { change: startFirst })),
    /the old task of aa stops first/,
  );
  assert.match(
    await swarm.deploy(withVolumes('bb', ['two'], { change: startFirst, policy: 'follow' })),
    /two tasks of bb write to volume two at once/,
  );
});

test('jobs and readers go to the data, a move waits for a run, and any other service hears of its new volume', async () => {
  await using swarm = await Swarm.with();
  assert.equal(await swarm.deploy(withVolumes('reader', ['data'], { mount: { readOnly: true } })), '');
  assert.equal(await swarm.deploy(withVolumes('job', ['data'], { change: asJob })), '');
  assert.deepEqual([swarm.ps('reader'), swarm.ps('job')], ['n1 RUNNING', 'n1 RUNNING']);
  await swarm.move('n2');
  assert.deepEqual(
    [swarm.ps('reader'), swarm.tasks(swarm.id('job')).map(({ status }) => status?.state)],
    ['n2 RUNNING', [TaskState.COMPLETE]],
  );
  const pinned = withVolumes('pinned', ['data'], { mount: { readOnly: true }, change: constrain('node.id==n3') });
  assert.match(await swarm.deploy(pinned), /^WARNING: pinned.1 has to wait: volume data is on host-n2/);
  assert.equal(
    await swarm.deploy(withVolumes('renamed', ['data'])),
    'WARNING: renamed.1 runs on a new volume: host-n2 has another volume data',
  );
  assert.deepEqual(
    swarm.store
      .view(claimsIn)
      .ofSlot('renamed', 1n)
      .map(({ beside }) => beside),
    [['n2']],
  );
});

test('a new service hears of a node that cannot be asked, until that shows that it has no such volume', async () => {
  await using swarm = await Swarm.with();
  const beside = () =>
    swarm.store
      .view(claimsIn)
      .ofSlot('new', 1n)
      .flatMap((claim) => claim.beside);
  swarm.setHost('n3', 'off');
  assert.match(
    await swarm.deploy(withVolumes('new', ['fresh'])),
    /host-n3 does not answer, and may have another volume fresh/,
  );
  assert.deepEqual(beside(), ['n3']);
  swarm.setHost('n3', 'up');
  await swarm.pass(2);
  assert.deepEqual(beside(), []);
});

test('the copies of 0.3.0 get their identity without a restart', async () => {
  await using swarm = await Swarm.with();
  await swarm.move('n2');
  const before = swarm.running();
  for (const [, { volumes }] of swarm.nodes.all) for (const copy of volumes.values()) copy.identity = undefined;
  swarm.store.update((tx) => {
    changeClaims(tx, (claim) => ({ ...claim, data: '', generation: 0, need: Need.EXISTING, userId: '' }));
    for (const task of tx.list('task')) tx.update('task', { ...task, expectedVolumes: [] });
  });
  await swarm.restartLoops();
  await swarm.pass(restartTicks);
  const [stale, valid] = ['n1', 'n2'].map((id) => swarm.nodes.get(id).volumes.get('data')?.identity);
  assert.deepEqual(
    [stale?.data, stale?.successor?.node, valid?.owner, valid?.successor],
    [valid?.data, 'host-n2', 'db.1', undefined],
  );
  assert.deepEqual(
    swarm.running().map(({ id }) => id),
    before.map(({ id }) => id),
  );
});

test('a swarm that has lost its store gives each replica its own copy again', async () => {
  await using swarm = await Swarm.with({ replicas: 3 });
  const nodes = () =>
    swarm
      .running()
      .toSorted((a, b) => Number(a.slot - b.slot))
      .map(({ nodeId }) => nodeId);
  await swarm.scale(0n);
  const [one, three] = [swarm.nodes.get('n1'), swarm.nodes.get('n3')];
  [one.disk, three.disk] = [three.disk, one.disk];
  swarm.store.update((tx) => changeClaims(tx, () => []));
  await swarm.scale(3n);
  assert.deepEqual(nodes(), ['n3', 'n2', 'n1']);
});
