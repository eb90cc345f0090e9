import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { SkeinError } from '../../../base/index.ts';
import {
  GlobalJobSchema,
  GlobalServiceSchema,
  NodeSpec_Availability,
  ReplicatedJobSchema,
} from '../../../base/swarmkit/gen/specs_pb.js';
import { Mount_VolumeOptionsSchema, NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { judgeMount, type LocalCopy } from '../../spec/index.ts';
import { isWanted, stateOf } from '../model/tasks.ts';
import { setImage } from '../testing/cluster.ts';
import { DeployingSwarm, nodeIds, restartTicks, signal } from '../testing/deploying-swarm.ts';
import { type Change, constrain, containerOf, label, withVolumes } from '../testing/volume-specs.ts';
import { isPresent } from './slots.ts';

const on = (nodeId: string): Change => constrain(`node.id==${nodeId}`);
const stackLabel = 'com.docker.stack.namespace';
const withExternalVolumes = label(stackLabel, 'shop');
const inStack: Change = (spec) => {
  withExternalVolumes(spec);
  for (const mount of containerOf(spec.task).mounts)
    mount.volumeOptions = create(Mount_VolumeOptionsSchema, { labels: { [stackLabel]: 'shop' } });
};
const asJob: Change = (spec) => {
  spec.mode = {
    case: 'replicatedJob',
    value: create(ReplicatedJobSchema, { maxConcurrent: 1n, totalCompletions: 1n }),
  };
};
const asGlobalJob: Change = (spec) => {
  spec.mode = { case: 'globalJob', value: create(GlobalJobSchema) };
};
const asGlobal: Change = (spec) => {
  spec.mode = { case: 'global', value: create(GlobalServiceSchema) };
};
const all =
  (...changes: Change[]): Change =>
  (spec) => {
    for (const change of changes) change(spec);
  };
const writer = (name: string, sources: string[], ...changes: Change[]) =>
  withVolumes(name, sources, { change: all(...changes) });
const reader = (name: string, sources: string[], ...changes: Change[]) =>
  withVolumes(name, sources, { mount: { readOnly: true }, change: all(...changes) });

/** @returns the nodes of the tasks that run, or of the last run of a job. */
function where(swarm: DeployingSwarm, name: string): string[] {
  const service = swarm.service(swarm.id(name));
  const tasks = swarm.tasks(service.id).filter((task) => isWanted(task) && isPresent(service, task));
  return tasks.flatMap((task) => (stateOf(task) >= TaskState.RUNNING ? task.nodeId : []));
}

/** `db` writes on n2, which the scheduler would choose last. */
async function withDatabase(source: string): Promise<DeployingSwarm> {
  const swarm = await DeployingSwarm.start();
  for (const path of ['/srv', '/srv/db', '/srv/db/dumps']) {
    swarm.putPath(path, nodeIds, 'empty');
    swarm.putPath(path, ['n2']);
  }
  await swarm.deploy(writer('db', [source], on('n2')));
  return swarm;
}

for (const [written, read] of [
  ['data', 'data'],
  ['/srv/db', '/srv/db'],
  ['/srv/db', '/srv'],
  ['/srv/db', '/srv/db/dumps'],
] as const) {
  test(`jobs and readers of ${read} go to the writer of ${written}`, async () => {
    await using swarm = await withDatabase(written);
    for (const spec of [reader('a', [read], asJob), writer('b', [read], asJob), reader('c', [read])])
      await swarm.deploy(spec);
    assert.deepEqual(
      ['a', 'b', 'c'].flatMap((name) => where(swarm, name)),
      ['n2', 'n2', 'n2'],
    );
  });

  test(`a job that its constraint keeps from ${read} says so`, async () => {
    await using swarm = await withDatabase(written);
    const said = await swarm.deploy(reader('backup', [read], asJob, on('n1')));
    assert.match(
      said,
      /has to wait: .* is on host-n2, so the task would miss data: change its constraints \(node.id==n1\)/,
    );
    assert.deepEqual(where(swarm, 'backup'), []);
  });
}

test('a job finds the files of a service that was scaled to zero or removed', async () => {
  await using swarm = await withDatabase('/srv/db');
  await swarm.deploy(writer('shop', ['data'], on('n2')));
  await swarm.change('db', (spec) => Object.assign(spec.mode.value ?? {}, { replicas: 0n }));
  swarm.control.removeService(swarm.id('shop'));
  for (const [name, source] of Object.entries({ a: '/srv/db', b: 'data' })) {
    await swarm.deploy(writer(name, [source], asJob));
    assert.deepEqual(where(swarm, name), ['n2']);
  }
});

test('jobs and new writers go to the files that a program of the host has written', async () => {
  await using swarm = await withDatabase('data');
  await swarm.deploy(reader('backup', ['/srv/db'], asJob));
  await swarm.deploy(writer('files', ['/srv/db']));
  assert.deepEqual([where(swarm, 'backup'), where(swarm, 'files')], [['n2'], ['n2']]);
});

test('a reader keeps to the files on the nodes that its constraints name, but a job does not', async () => {
  await using swarm = await withDatabase('/srv/db');
  swarm.putPath('/srv/db', ['n3']);
  await swarm.deploy(reader('proxy', ['/srv/db'], constrain('node.id!=n2')));
  await swarm.deploy(reader('backup', ['/srv/db'], asJob, constrain('node.id!=n2')));
  assert.deepEqual([where(swarm, 'proxy'), where(swarm, 'backup')], [['n3'], []]);
});

test('settings and shared storage draw no reader', async () => {
  await using swarm = await withDatabase('/srv/db/nginx.conf');
  swarm.putPath('/mnt/nfs', nodeIds, 'shared');
  await swarm.deploy(writer('files', ['/mnt/nfs'], on('n2')));
  await swarm.deploy(
    withVolumes('web', ['/srv/db/nginx.conf', '/mnt/nfs'], { replicas: 3, mount: { readOnly: true } }),
  );
  assert.deepEqual(where(swarm, 'web').sort(), nodeIds);
});

test('a job beside two copies picks none, also if it has run when there was one', async () => {
  await using swarm = await DeployingSwarm.start();
  await swarm.deploy(writer('web', ['uploads']));
  await swarm.deploy(reader('backup', ['uploads'], asJob));
  await swarm.change('web', (spec) => Object.assign(spec.mode.value ?? {}, { replicas: 2n }));
  await swarm.change('backup', (spec) => setImage(spec, 'backup:2'));
  assert.match(swarm.ps('backup'), /volume uploads has different files on host-n\d, host-n\d.*constraint.*global/);
  const [, second = ''] = where(swarm, 'web');
  await swarm.change('backup', on(second));
  assert.deepEqual(where(swarm, 'backup'), [second]);
  await swarm.deploy(reader('all', ['uploads'], asGlobalJob));
  assert.deepEqual(where(swarm, 'all').sort(), where(swarm, 'web').sort());
  assert.equal(swarm.tasks(swarm.id('all')).length, 2);
});

test('tasks of a global mode get no empty stand-in', async () => {
  await using swarm = await withDatabase('data');
  await swarm.deploy(reader('backup', ['data'], asGlobalJob, on('n1')));
  await swarm.deploy(reader('proxy', ['data'], asGlobal));
  await swarm.deploy(reader('logs', ['data'], asGlobal, label('skein.volumes', 'follow')));
  assert.deepEqual(
    ['backup', 'proxy', 'logs'].map((name) => where(swarm, name).sort()),
    [[], ['n2'], nodeIds],
  );
  assert.match(swarm.ps('backup'), /volume data is on host-n2, so the task would miss data/);
});

test('a job goes to the volume of a global service', async () => {
  await using swarm = await DeployingSwarm.start();
  await swarm.deploy(writer('db', ['data'], asGlobal, on('n2')));
  await swarm.deploy(reader('backup', ['data'], asJob, on('n1')));
  assert.match(swarm.ps('backup'), /volume data is on host-n2/);
});

for (const source of ['data', '/srv/db'])
  test(`a reader of ${source} that has started before its writer follows it`, async () => {
    await using swarm = await DeployingSwarm.start();
    swarm.putPath(source, nodeIds, 'empty');
    await swarm.deploy(reader('proxy', [source]));
    const other = nodeIds.find((id) => !where(swarm, 'proxy').includes(id)) ?? '';
    await swarm.deploy(writer('db', [source], on(other)));
    await swarm.pass(restartTicks);
    assert.deepEqual(where(swarm, 'proxy'), [other]);
  });

test("the services of a stack from Docker's client meet on the node that suits them all, in any order", async () => {
  const specs = [
    writer('shop_app', ['uploads'], inStack),
    writer('shop_assets', ['static'], inStack),
    writer('shop_worker', ['uploads'], inStack, constrain('node.id!=n1'), (spec) => setImage(spec, 'worker')),
    reader('shop_proxy', ['uploads', 'static'], inStack, constrain('node.id!=n2')),
  ];
  for (const first of specs.keys()) {
    await using swarm = await DeployingSwarm.start();
    for (const spec of [...specs.slice(first), ...specs.slice(0, first)]) {
      swarm.control.createService(spec);
      await swarm.pass(2);
    }
    await swarm.pass(8);
    assert.deepEqual(
      specs.flatMap(({ annotations }) => where(swarm, annotations?.name ?? '')),
      Array(4).fill('n3'),
    );
  }
});

test('a later service of the stack joins the volume or waits, and the label wait gives it one of its own', async () => {
  await using swarm = await DeployingSwarm.start();
  await swarm.deploy(writer('shop_web', ['uploads'], inStack));
  await swarm.pass(5);
  const [home = ''] = where(swarm, 'shop_web');
  const named = (name: string, ...changes: Change[]) =>
    writer(name, ['uploads'], inStack, (spec) => setImage(spec, name), ...changes);
  await swarm.deploy(named('shop_worker'));
  await swarm.deploy(named('shop_far', constrain(`node.id!=${home}`)));
  await swarm.deploy(named('shop_own', label('skein.volumes', 'wait')));
  assert.deepEqual([where(swarm, 'shop_worker'), where(swarm, 'shop_far')], [[home], []]);
  assert.match(swarm.ps('shop_far'), new RegExp(`volume uploads is on host-${home}`));
  assert.equal(where(swarm, 'shop_own').filter((id) => id !== home).length, 1);
});

test('a task stays with its local volume when its spec begins to ask for NFS', async () => {
  await using swarm = await DeployingSwarm.start();
  await swarm.deploy(writer('db', ['data']));
  const [home = ''] = where(swarm, 'db');
  const askForNfs: Change = (spec) => {
    const options = { type: 'nfs', device: ':/x' };
    for (const mount of containerOf(spec.task).mounts)
      mount.volumeOptions = create(Mount_VolumeOptionsSchema, { driverConfig: { options } });
  };
  await assert.rejects(swarm.change('db', askForNfs), /driver_opts\.type is unset, not "nfs"/);
  // A rollback or an earlier release can still store such a spec.
  swarm.update(swarm.id('db'), askForNfs);
  await swarm.pass(2 * restartTicks);
  assert.deepEqual(where(swarm, 'db'), [home]);
  swarm.changeNode(home, ({ spec }) => Object.assign(spec ?? {}, { availability: NodeSpec_Availability.DRAIN }));
  await swarm.pass(restartTicks);
  assert.match(swarm.ps('db'), new RegExp(`volume data is on host-${home}, which is drained`));
});

test('a standalone container gets no empty stand-in', async () => {
  await using swarm = await withDatabase('data');
  await swarm.deploy(writer('files', ['/srv/db'], on('n2')));
  const run = async (nodeId: string, volume: string, local: LocalCopy, isReadOnly = false) => {
    const holders = await swarm.finish(swarm.volumes.holders(volume, nodeId, signal));
    const verdict = judgeMount({ volume, isReadOnly, local, holders });
    return verdict instanceof SkeinError ? `refused: ${verdict.message}` : verdict.join();
  };
  assert.match(await run('n1', 'data', 'missing'), /^refused: .* volume data on host-n2.*"docker volume create data"/);
  assert.match(await run('n1', 'data', 'empty'), /^refused/);
  assert.match(await run('n1', 'data', 'prepared', true), /^refused/);
  assert.match(await run('n1', 'data', 'prepared'), /^a service has the data/);
  assert.match(await run('n1', '/srv/db', 'missing'), /^refused: .* path \/srv\/db on host-n2/);
  assert.deepEqual([await run('n2', 'data', 'used'), await run('n1', 'other', 'missing')], ['', '']);
  swarm.control.removeService(swarm.id('db'));
  await swarm.pass(restartTicks);
  swarm.setState('n2', NodeStatus_State.DOWN);
  assert.match(await run('n1', 'data', 'missing'), /^refused/);
  swarm.setState('n2', NodeStatus_State.READY);
  swarm.nodes.get('n2').remove('data');
  assert.equal(await run('n1', 'data', 'missing'), '');
});

test('without a manager, a container gets only a volume that exists on purpose', () => {
  const verdicts = (['missing', 'empty', 'prepared', 'unused', 'used'] as const).map(
    (local) => judgeMount({ volume: 'data', isReadOnly: false, local, holders: 'timeout' }) instanceof SkeinError,
  );
  assert.deepEqual(verdicts, [true, true, false, false, false]);
});

test('a stack waits for an external volume that another service writes, and its empty copy outranks nothing', async () => {
  await using swarm = await withDatabase('data');
  await swarm.deploy(writer('shop_backup', ['data'], withExternalVolumes));
  await swarm.pass(5);
  assert.match(swarm.ps('shop_backup'), /volume data on host-n2 belongs to db.1.*read-only/);
  await swarm.deploy(writer('tool', ['data']));
  await swarm.change('tool', (spec) => Object.assign(containerOf(spec.task).mounts[0] ?? {}, { readOnly: true }));
  await swarm.pass(restartTicks);
  await swarm.restartLoops();
  await swarm.change('db', (spec) => setImage(spec, 'db:2'));
  await swarm.pass(restartTicks);
  assert.deepEqual([where(swarm, 'db'), where(swarm, 'tool')], [['n2'], ['n2']]);
});
