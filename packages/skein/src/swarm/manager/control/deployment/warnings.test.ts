import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { seededRandom } from '../../../../../../gossip/src/simulation/seeded-random.ts';
import { EndpointSpecSchema, type ServiceSpec } from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  FenceSchema,
  Mount_VolumeOptionsSchema,
  NodeStatus_State,
  PlacementSchema,
  PortConfig_PublishMode,
  TaskState,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { isLong, testSeed } from '../../../../base/testing.ts';
import { isAlive, isWanted, stateOf } from '../../model/tasks.ts';
import { serviceSpec, setImage } from '../../testing/cluster.ts';
import { DeployingSwarm, nodeIds, restartTicks } from '../../testing/deploying-swarm.ts';
import {
  type Change,
  constrain,
  containerOf,
  label,
  type Options,
  taskOf,
  withVolumes,
} from '../../testing/volume-specs.ts';

const mountOf = (spec: ServiceSpec) => containerOf(spec.task).mounts[0] ?? assert.fail();
const readOnly: Change = (spec) => Object.assign(mountOf(spec), { readOnly: true });
const asCache: Change = (spec) => {
  mountOf(spec).volumeOptions = create(Mount_VolumeOptionsSchema, { labels: { 'skein.cache': 'true' } });
};
const nfs = { volumeOptions: { driverConfig: { options: { type: 'nfs', device: ':/x' } } } };
const onNfs: Change = (spec) => Object.assign(mountOf(spec), mountOf(withVolumes('', ['on-nfs'], { mount: nfs })));
const ofCompose: Options = { policy: 'share', mount: { bindOptions: { createMountpoint: true } } };

/** Turns the service's host off, which its witnesses confirm. @returns whether the service runs elsewhere then. */
async function failsOver(swarm: DeployingSwarm, name: string): Promise<boolean> {
  const [home = assert.fail(swarm.ps(name))] = swarm.where(name);
  swarm.setState(home, NodeStatus_State.DOWN);
  const fence = create(FenceSchema, { armedIds: swarm.tasks().map(({ id }) => id), isClosed: true });
  swarm.changeNode(home, ({ status }) => Object.assign(status ?? {}, { fence }));
  await swarm.pass(2 * restartTicks);
  return swarm.where(name).some((nodeId) => nodeId !== home);
}

const remedies: [source: string, options: Options, remedy: string, follow: Change][] = [
  ['/proxy.yml', {}, ':ro', readOnly],
  ['/proxy.yml', ofCompose, ':ro', readOnly],
  ['/proxy.yml', {}, 'skein.volumes=follow', label('skein.volumes', 'follow')],
  ['data', {}, 'skein.cache=true', asCache],
  ['data', { policy: 'share' }, 'skein.cache=true', asCache],
  ['data', {}, 'skein.volumes=follow', label('skein.volumes', 'follow')],
  ['data', {}, 'shared storage', onNfs],
];
for (const [source, options, remedy, follow] of remedies)
  for (const isFollowed of [false, true])
    test(`with ${source} and ${options.policy ?? 'wait'}, a service ${isFollowed ? 'fails over with' : 'stays without'} ${remedy}`, async () => {
      await using swarm = await DeployingSwarm.start();
      swarm.putPath('/proxy.yml', nodeIds);
      const note = await swarm.deploy(withVolumes('web', [source], options));
      assert.match(
        note,
        new RegExp(`^Note: web will not fail over, because it stays with \\w+ ${source}\\. .*${remedy}.*$`),
      );
      if (isFollowed) assert.equal(await swarm.change('web', follow), '');
      assert.equal(await failsOver(swarm, 'web'), isFollowed);
    });

test('a read-only file that one node has is a tie, until it is copied', async () => {
  await using swarm = await DeployingSwarm.start();
  swarm.putPath('/proxy.yml', ['n2']);
  assert.equal(
    await swarm.deploy(withVolumes('web', ['/proxy.yml'], { ...ofCompose, change: readOnly })),
    'Note: web will not fail over, because it stays with path /proxy.yml. To change that, copy /proxy.yml to the other nodes',
  );
  assert.equal(await failsOver(swarm, 'web'), false);
  swarm.putPath('/proxy.yml', nodeIds);
  await swarm.pass(restartTicks);
  assert.match(swarm.ps('web'), /^n[13] RUNNING$/);
});

test('a tie is said once: when an update adds it, or frees the service from its only node', async () => {
  await using swarm = await DeployingSwarm.start();
  const mount =
    (...sources: string[]): Change =>
    (spec) => {
      containerOf(spec.task).mounts = containerOf(withVolumes('', sources).task).mounts;
    };
  assert.equal(await swarm.deploy(serviceSpec('web')), '');
  assert.match(await swarm.change('web', mount('data')), /^Note: web .* volume data\. /);
  assert.equal(await swarm.change('web', (spec) => setImage(spec, 'web:2')), '');
  assert.match(await swarm.change('web', mount('data', '/logs')), /^Note: web .* volume data, path \/logs\. [^\n]*$/);
  assert.equal(await swarm.deploy(withVolumes('db', ['rows'], { change: constrain('node.id==n2') })), '');
  assert.match(await swarm.change('db', constrain()), /^Note: db /);
});

test('nothing is said of a service that fails over, or has no other node anyway', async () => {
  await using swarm = await DeployingSwarm.start();
  swarm.putPath('/nfs', nodeIds, 'shared');
  swarm.putPath('/proxy.yml', nodeIds);
  const everywhere: Change = (spec) => Object.assign(spec, { mode: serviceSpec('', { global: true }).mode });
  for (const spec of [
    withVolumes('a', ['/nfs']),
    withVolumes('b', ['/proxy.yml'], { change: readOnly }),
    withVolumes('c', ['/var/run/docker.sock']),
    withVolumes('d', ['d'], { mount: nfs }),
    withVolumes('e', ['e'], { policy: 'follow' }),
    withVolumes('f', ['f'], { change: label('skein.failover', 'never') }),
    withVolumes('g', ['g'], { change: everywhere }),
  ])
    assert.equal(await swarm.deploy(spec), '');
  assert.equal(await failsOver(swarm, 'a'), true);
});

function randomSpec(name: string, draw: (count: number) => number): ServiceSpec {
  const pick = <T>(...choices: [T, ...T[]]): T => choices[draw(choices.length)] ?? choices[0];
  const nothing: Change = () => {};
  const spec = withVolumes(name, pick(['x'], ['x'], ['y'], ['x', 'y'], ['x{{.Task.Slot}}']), {
    policy: pick('wait', 'wait', 'share', 'follow'),
    replicas: 1 + draw(3),
    change: pick(nothing, nothing, nothing, readOnly),
  });
  pick<Change>(
    nothing,
    nothing,
    constrain(`node.id${pick('==', '!=')}${pick('n1', 'n2', 'n3')}`),
    () => Object.assign(taskOf(spec), { placement: create(PlacementSchema, { maxReplicas: 1n }) }),
    () => {
      const port = { targetPort: 80, publishedPort: 80, publishMode: PortConfig_PublishMode.HOST };
      spec.endpoint = create(EndpointSpecSchema, { ports: [port] });
    },
  )(spec);
  return spec;
}

const newVolume = 'runs on a new volume: ';
const stories = isLong ? 2_000 : 40;

test(`in ${stories} stories, as many tasks wait or get a new volume as the command has said`, async () => {
  const seen = { waits: 0, isNew: 0 };
  for (let seed = testSeed(); seed < testSeed() + stories; seed++) {
    const random = seededRandom(seed);
    const draw = (count: number): number => Math.floor(random.next() * count);
    await using swarm = await DeployingSwarm.start();
    // The fake agents drop the scheduler's remark.
    const remarked = new Set<string>();
    swarm.store.watch(() => {
      for (const { id, status } of swarm.tasks()) if (status?.err.startsWith(newVolume)) remarked.add(id);
    });
    const story = [`SKEIN_SEED=${seed}`];
    for (const name of ['a', 'b', 'c']) {
      const lines = (await swarm.deploy(randomSpec(name, draw))).split('\n');
      const tasks = swarm.tasks(swarm.id(name)).filter((task) => isWanted(task) && isAlive(task));
      const said = (text: string): number => lines.filter((line) => line.includes(text)).length;
      const waits = tasks.filter(
        (task) => stateOf(task) === TaskState.PENDING && task.status?.err.startsWith('volume '),
      ).length;
      const isNew = tasks.filter(({ id }) => remarked.has(id)).length;
      const forecast = { waits: said('has to wait'), isNew: said(newVolume) };
      story.push(...lines, swarm.ps(name));
      assert.deepEqual(forecast, { waits, isNew }, story.join('\n'));
      seen.waits += forecast.waits;
      seen.isNew += forecast.isNew;
    }
  }
  assert.ok(seen.waits > 0 && seen.isNew > 0, JSON.stringify(seen));
});
