import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeSpec_Availability } from '../../../base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import { vacateMs } from '../goals/drain/vacate.ts';
import { serviceSpec, setImage } from '../testing/cluster.ts';
import { DeployingSwarm, restartTicks, signal } from '../testing/deploying-swarm.ts';
import { type Change, constrain, label } from '../testing/volume-specs.ts';

/** The image of `db` declares a volume. */
async function withImageVolume(writes: number[], change?: Change) {
  const swarm = await DeployingSwarm.start();
  const { behaviour } = swarm;
  swarm.behaviour = (task) => {
    const { volumes } = swarm.nodes.get(task.nodeId);
    if (task.serviceAnnotations?.name !== 'db') return behaviour(task);
    if (!volumes.has('db.1.x')) volumes.set('db.1.x', { writes, slot: `${task.serviceId}.1` });
    const state = behaviour(task);
    if (writes.length === 0 || task.expectedVolumes.length > 0) volumes.get('db.1.x')?.writes.pop();
    return state;
  };
  await swarm.deploy(serviceSpec('db', { change }));
  const [home = ''] = swarm.where('db');
  await swarm.deploy(serviceSpec('crowd', { replicas: 5, change: constrain(`node.id==${home}`) }));
  const drain = () =>
    swarm.changeNode(home, ({ spec }) => Object.assign(spec ?? {}, { availability: NodeSpec_Availability.DRAIN }));
  return Object.assign(swarm, { home, drain });
}

test("a task stays with its image's volume through an update, and waits if its node is drained", async () => {
  await using swarm = await withImageVolume([1]);
  await swarm.change('db', (spec) => setImage(spec, 'db:2'));
  await swarm.pass(restartTicks);
  assert.deepEqual(swarm.where('db'), [swarm.home]);
  swarm.drain();
  await swarm.pass(restartTicks);
  assert.match(swarm.ps('db'), /volume db.1.x is on .*, which is drained.*skein volume move db.1.x NODE/);
});

test("an image's volume without files holds no task back", async () => {
  await using swarm = await withImageVolume([]);
  swarm.drain();
  await swarm.pass(restartTicks);
  assert.equal(swarm.where('db').filter((id) => id !== swarm.home).length, 1);
});

test('the task leaves a lost host, and the old copy stays', async () => {
  await using swarm = await withImageVolume([1]);
  swarm.setState(swarm.home, NodeStatus_State.DOWN);
  await swarm.pass(restartTicks);
  assert.equal(swarm.where('db').filter((id) => id !== swarm.home).length, 1);
  swarm.setState(swarm.home, NodeStatus_State.READY);
  await swarm.pass(restartTicks);
  const { Volumes } = await swarm.finish(swarm.volumes.list(signal));
  assert.equal(Volumes.find(({ NodeID }) => NodeID === swarm.home)?.State, 'left');
});

test('it waits for a host that reboots, and with the label wait for any', async () => {
  for (const isRebooting of [true, false]) {
    await using swarm = await withImageVolume([1], isRebooting ? undefined : label('skein.volumes', 'wait'));
    const vacatedUntilMs = isRebooting ? swarm.clock.date() + vacateMs : 0;
    swarm.changeNode(swarm.home, ({ status }) => Object.assign(status ?? {}, { vacatedUntilMs }));
    swarm.setState(swarm.home, NodeStatus_State.DOWN);
    await swarm.pass(150);
    assert.match(swarm.ps('db'), /volume db.1.x is on .*, which is down/);
  }
});
