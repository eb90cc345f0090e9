import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import {
  EndpointSpecSchema,
  NodeSpec_Availability,
  type ServiceSpec,
  ServiceSpecSchema,
} from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  Mount_Type,
  MountSchema,
  NodeStatus_State,
  PlacementSchema,
  PortConfig_PublishMode,
  ResourceRequirementsSchema,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { serviceSpec } from '../../testing/cluster.ts';
import { DeployingSwarm } from '../../testing/deploying-swarm.ts';
import { type Change, constrain, containerOf, label, taskOf, withVolumes } from '../../testing/volume-specs.ts';

const inStack = label('com.docker.stack.namespace', 'shop');
function shared(name: string, sources: string[], ...changes: Change[]): ServiceSpec {
  const spec = withVolumes(name, sources, { policy: 'share', change: inStack });
  for (const change of changes) change(spec);
  return spec;
}
const bind =
  (source: string, { readOnly = false, createMountpoint = true } = {}): Change =>
  (spec) =>
    containerOf(spec.task).mounts.push(
      create(MountSchema, {
        type: Mount_Type.BIND,
        source,
        target: source,
        readOnly,
        bindOptions: { createMountpoint },
      }),
    );
const reserve =
  (gigabytes: number): Change =>
  (spec) => {
    taskOf(spec).resources = create(ResourceRequirementsSchema, {
      reservations: { memoryBytes: BigInt(gigabytes) * 1024n ** 3n },
    });
  };
const hostPort: Change = (spec) => {
  spec.endpoint = create(EndpointSpecSchema, {
    ports: [{ targetPort: 80, publishedPort: 80, publishMode: PortConfig_PublishMode.HOST }],
  });
};
const onArm: Change = (spec) => {
  taskOf(spec).placement = create(PlacementSchema, { platforms: [{ architecture: 'arm64', os: 'linux' }] });
};
const replicas =
  (count: bigint): Change =>
  (spec) =>
    Object.assign(spec.mode.value ?? {}, { replicas: count });
const asJob: Change = (spec) => {
  spec.mode = create(ServiceSpecSchema, {
    mode: { case: 'replicatedJob', value: { maxConcurrent: 1n, totalCompletions: 1n } },
  }).mode;
};
const reading: Change = (spec) => Object.assign(containerOf(spec.task).mounts[0] ?? {}, { readOnly: true });

/** Only n3 has the file, and the scheduler would choose n3 last. */
async function swarmWithBusyNode(): Promise<DeployingSwarm> {
  const swarm = await DeployingSwarm.start();
  swarm.putPath('/gateway.conf', ['n3']);
  await swarm.deploy(serviceSpec('crowd', { replicas: 6, change: constrain('node.id==n3') }));
  return swarm;
}

const onTheOthers = (change: Change) => (swarm: DeployingSwarm) =>
  swarm.deploy(
    serviceSpec('other', {
      global: true,
      change: (spec) => [constrain('node.id!=n3'), change].map((each) => each(spec)),
    }),
  );

const file = bind('/gateway.conf');
const lastingFile = bind('/gateway.conf', { readOnly: true, createMountpoint: false });
const stacks: Record<string, { specs: () => ServiceSpec[]; prepare?: (swarm: DeployingSwarm) => unknown }> = {
  'a file': { specs: () => [shared('a', ['x']), shared('b', ['x'], file)] },
  'a read-only file': {
    specs: () => [shared('a', ['x']), shared('b', ['x'], bind('/gateway.conf', { readOnly: true }))],
  },
  'a file that no node would create': {
    specs: () => [shared('a', ['x']), shared('b', ['x'], lastingFile)],
  },
  'a file and a volume of one service': { specs: () => [shared('a', ['x'], lastingFile)] },
  'a file of a job without volumes': { specs: () => [shared('a', [], asJob, lastingFile)] },
  'a chain through a volume and a directory': {
    specs: () => [shared('a', ['x']), shared('b', ['x'], bind('/logs')), shared('c', [], bind('/logs'), file)],
  },
  'a volume that exists': {
    prepare: (swarm) => swarm.nodes.get('n3').volumes.set('y', { writes: [1] }),
    specs: () => [shared('a', ['x']), shared('b', ['x', 'z']), shared('c', ['z', 'y'])],
  },
  'an empty volume on another node': {
    prepare: (swarm) => swarm.nodes.get('n1').volumes.set('x', { writes: [] }),
    specs: () => [shared('a', ['x']), shared('b', ['x'], file)],
  },
  'a constraint': { specs: () => [shared('a', ['x']), shared('b', ['x'], constrain('node.id==n3'))] },
  'a port in host mode': {
    prepare: onTheOthers(hostPort),
    specs: () => [shared('a', ['x']), shared('b', ['x'], hostPort)],
  },
  'a platform': {
    prepare: (swarm) =>
      swarm.changeNode('n3', ({ description }) =>
        Object.assign(description?.platform ?? {}, { architecture: 'aarch64' }),
      ),
    specs: () => [shared('a', ['x']), shared('b', ['x'], onArm)],
  },
  'the sum of the reservations': {
    prepare: onTheOthers(reserve(3)),
    specs: () => [shared('a', ['x'], reserve(3)), shared('b', ['x'], reserve(3))],
  },
  'the reservations of replicas': {
    prepare: onTheOthers(reserve(3)),
    specs: () => [shared('a', ['x'], reserve(3), replicas(2n))],
  },
  'a job': { specs: () => [shared('a', ['x'], asJob), shared('b', ['x'], file)] },
  'a reader': { specs: () => [shared('a', ['x'], reading), shared('b', ['x']), shared('c', ['x'], reading, file)] },
};
for (const [what, { specs, prepare }] of Object.entries(stacks))
  for (const order of ['first', 'last'])
    test(`with ${what}, all tasks start on the only node that suits them, if its service starts ${order}`, async () => {
      await using swarm = await swarmWithBusyNode();
      await prepare?.(swarm);
      const stack = order === 'last' ? specs() : specs().reverse();
      await swarm.deployStack(stack);
      const tasks = stack.flatMap(({ annotations }) => swarm.tasks(swarm.id(annotations?.name)));
      const seen = tasks.map(({ nodeId, status }) => `${nodeId} ${status?.err}`.trim());
      assert.deepEqual([...new Set(seen)], ['n3']);
      const again = await swarm.check(specs());
      assert.deepEqual([again.Errors, again.Warnings], [[], []]);
    });

test('if no node suits a group, the error says why for each, and its remedy works', async () => {
  await using swarm = await swarmWithBusyNode();
  await swarm.deploy(
    serviceSpec('big', { change: (spec) => [constrain('node.id==n3'), reserve(6)].map((each) => each(spec)) }),
  );
  const specs = [shared('a', ['x'], reserve(4)), shared('b', ['x'], file)];
  assert.deepEqual((await swarm.check(specs)).Errors, [
    'the tasks of a and b share volume x, so they need one node, but none suits them all (host-n1, host-n2: path /gateway.conf is on host-n3; host-n3: a cannot run there: insufficient resources): change that for one node, or use shared storage',
  ]);
  swarm.putPath('/gateway.conf', ['n2']);
  await swarm.deployStack(specs);
  assert.deepEqual([swarm.where('a'), swarm.where('b')], [['n2'], ['n2']]);
});

test('a new service has to suit the node of a running group', async () => {
  await using swarm = await swarmWithBusyNode();
  await swarm.deployStack([shared('a', ['x'], constrain('node.id==n1'), hostPort)]);
  const specs = [shared('a', ['x'], hostPort), shared('b', ['x'], hostPort)];
  assert.match(
    (await swarm.check(specs)).Errors.join(),
    /host-n1: b cannot run there: host-mode port already in use; host-n2, host-n3: volume x is on host-n1/,
  );
  // While that node is away, the tasks wait for it and say so.
  swarm.setState('n1', NodeStatus_State.DOWN);
  assert.deepEqual((await swarm.check(specs)).Errors, []);
});

test('a drained node does not suit a group, but a swarm without any ready node refuses nothing', async () => {
  await using swarm = await swarmWithBusyNode();
  const specs = [shared('a', ['x']), shared('b', ['x'], file)];
  swarm.changeNode('n3', ({ spec }) => Object.assign(spec ?? {}, { availability: NodeSpec_Availability.DRAIN }));
  assert.match((await swarm.check(specs)).Errors.join(), /host-n3: a cannot run there: .*not available for new tasks/);
  for (const id of ['n1', 'n2']) swarm.setState(id, NodeStatus_State.UNKNOWN);
  assert.deepEqual((await swarm.check(specs)).Errors, []);
});

test('a group that an earlier deployment has stranded gets a warning, and no refusal', async () => {
  await using swarm = await swarmWithBusyNode();
  const specs = [shared('a', ['x'], reserve(5)), shared('b', ['x'], reserve(5))];
  for (const spec of specs) await swarm.deploy(spec);
  const { Errors, Warnings } = await swarm.check(specs);
  assert.deepEqual(Errors, []);
  assert.match(
    Warnings.join(),
    /^WARNING: the tasks of a and b share volume x.*b cannot run there: insufficient resources/,
  );
});

test('a job, and a service that the file no longer has, take no room from a group', async () => {
  await using swarm = await swarmWithBusyNode();
  await swarm.deployStack([shared('old', [], file, hostPort)]);
  const { Errors, Nodes } = await swarm.check([
    shared('a', ['x'], asJob, reserve(6)),
    shared('b', ['x'], file, hostPort, reserve(6)),
  ]);
  assert.deepEqual([Errors, Nodes], [[], [{ Services: ['a', 'b'], NodeID: 'n3' }]]);
});

test('a group leaves room for the services and groups that have no other node', async () => {
  await using swarm = await DeployingSwarm.start();
  swarm.putPath('/gateway.conf', ['n1']);
  const { Nodes } = await swarm.check([
    shared('a', ['x'], hostPort),
    shared('b', ['x']),
    shared('c', ['y'], hostPort),
    shared('d', ['y'], file),
    shared('pinned', [], hostPort, constrain('node.id==n2')),
  ]);
  assert.deepEqual(Nodes, [
    { Services: ['c', 'd'], NodeID: 'n1' },
    { Services: ['a', 'b'], NodeID: 'n3' },
  ]);
});

test('services that share only a directory and fit on no node together stay apart, with a warning', async () => {
  await using swarm = await DeployingSwarm.start();
  const { Groups, Errors, Warnings } = await swarm.check(
    ['a', 'b'].map((name) => shared(name, [], bind('/logs'), hostPort)),
  );
  assert.deepEqual([Groups, Errors], [[], []]);
  assert.match(Warnings.join(), /a and b do not share a node, so they see different files in \/logs/);
});

test('the planned node yields to a node that cannot take the task, and to the data', async () => {
  await using swarm = await DeployingSwarm.start();
  const planned = label('skein.stack.node', 'n3');
  swarm.setState('n2', NodeStatus_State.DOWN);
  swarm.setState('n3', NodeStatus_State.DOWN);
  await swarm.deploy(shared('a', ['x'], planned, reading));
  swarm.setState('n3', NodeStatus_State.READY);
  await swarm.deploy(shared('b', ['x'], planned));
  await swarm.change('b', replicas(2n));
  assert.deepEqual([swarm.where('a'), swarm.where('b')], [['n1'], ['n1', 'n1']]);
});

test('a deployment learns what contradicts a shared node', async () => {
  await using swarm = await DeployingSwarm.start();
  const errors = async (...specs: ServiceSpec[]) => (await swarm.check(specs)).Errors.join();
  const { Groups, Errors, Warnings } = await swarm.check([
    shared('a', ['x']),
    shared('c', ['y'], constrain('node.id==n2')),
    shared('b', ['x', 'y']),
    shared('d', ['z']),
  ]);
  assert.deepEqual(
    [Groups, Errors, Warnings],
    [[{ Services: ['a', 'c', 'b'], Volumes: ['x', 'y'], Constraints: ['node.id==n2'] }], [], []],
  );
  assert.match(
    await errors(shared('a', ['x'], constrain('node.id==n1')), shared('b', ['x'], constrain('node.id==n2'))),
    /^a and b share the volume x, .*\(node.id==n1, node.id==n2\)/,
  );
  const spread: Change = (spec) =>
    Object.assign(taskOf(spec), { placement: create(PlacementSchema, { maxReplicas: 1n }) });
  assert.match(await errors(shared('a', ['x'], spread, replicas(2n))), /^the 2 replicas of a share the volume x/);
  assert.equal(await errors(shared('a', ['x-{{.Task.Slot}}'], spread, replicas(2n))), '');
  await swarm.deploy(shared('a', ['x'], constrain('node.id==n1')));
  assert.match(
    await errors(shared('a', ['x'], constrain('node.id==n2'))),
    /^a: volume x is on host-n1, which does not meet/,
  );
});

test('a task goes to the only node on which its empty directory was prepared', async () => {
  await using swarm = await swarmWithBusyNode();
  swarm.putPath('/srv/db', ['n3'], 'empty');
  await swarm.deploy(shared('db', [], bind('/srv/db')));
  assert.equal(swarm.ps('db'), 'n3 RUNNING');
});
