import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { seededRandom } from '../../../../../gossip/src/simulation/seeded-random.ts';
import { wordsFor } from '../../../base/containers/task-waits.ts';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { EndpointSpecSchema, NodeSpec_Availability, type ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import {
  PlacementSchema,
  PortConfig_PublishMode,
  ResourceRequirementsSchema,
  TaskState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { waitsOf } from '../../../base/swarmkit/waits.ts';
import { isLong, testSeed } from '../../../base/testing.ts';
import { stateOf } from '../model/tasks.ts';
import { DeployingSwarm, nodeIds, signal } from '../testing/deploying-swarm.ts';
import { type Change, constrain, containerOf, taskOf, withVolumes } from '../testing/volume-specs.ts';
import { answersIn, DryRun } from './dry-run.ts';
import { type Placement, place } from './place.ts';
import { serviceOf, slotsOf } from './planned.ts';

type Pick = <T>(...choices: [T, ...T[]]) => T;

function randomSpec(name: string, pick: Pick): ServiceSpec {
  const nothing: Change = () => {};
  const spec = withVolumes(name, pick([], [], ['x'], ['y'], ['x', 'y'], ['x{{.Task.Slot}}']), {
    policy: pick('wait', 'share', 'follow'),
    replicas: pick(1, 2, 4),
  });
  for (const mount of containerOf(spec.task).mounts) mount.readOnly = pick(false, false, true);
  const reservations = { memoryBytes: pick(0n, 1n, 3n, 5n) * 2n ** 30n };
  taskOf(spec).resources = create(ResourceRequirementsSchema, { reservations });
  const ports = [{ targetPort: 80, publishedPort: 80, publishMode: PortConfig_PublishMode.HOST }];
  pick<Change>(
    nothing,
    constrain(`node.id${pick('==', '!=')}${pick('n1', 'n2', 'n3')}`),
    () => Object.assign(taskOf(spec), { placement: create(PlacementSchema, { maxReplicas: 1n }) }),
    () => Object.assign(spec, { endpoint: create(EndpointSpecSchema, { ports }) }),
  )(spec);
  return spec;
}

function foreseen(placement: Placement): string {
  if ('ask' in placement) return assert.fail('all nodes have answered');
  if ('wait' in placement) return `${placement.wait.kind}: ${wordsFor(placement.wait)}`;
  return `${placement.load.node.id}: ${placement.remark ? wordsFor(placement.remark) : ''}`;
}

const decided = ({ nodeId, status }: Task): string => `${nodeId || waitsOf(status)[0]?.kind}: ${status?.err}`;

const stories = isLong ? 2_000 : 30;

test(`in ${stories} stories, the scheduler gives each task the node or the wait that a dry run has named`, async () => {
  const kinds = new Set<string>();
  for (let seed = testSeed(); seed < testSeed() + stories; seed++) {
    const random = seededRandom(seed);
    const pick: Pick = (...choices) => choices[Math.floor(random.next() * choices.length)] ?? choices[0];
    await using swarm = await DeployingSwarm.start();
    /** By task: the scheduler's first decision. */
    const decisions = new Map<string, string>();
    swarm.store.watch(() => {
      for (const task of swarm.tasks())
        if (stateOf(task) === TaskState.ASSIGNED || task.status?.err) decisions.getOrInsert(task.id, decided(task));
    });
    const story = [`SKEIN_SEED=${seed}`];
    /** Compares the next tasks of a service's slots, after `act`. */
    const compare = async (name: string, act: () => Service, ended?: Task): Promise<void> => {
      const list = async (id: string) => [id, await swarm.nodeVolumes.list(id, signal, [])] as const;
      const answers = answersIn(new Map(await swarm.finish(Promise.all(nodeIds.map(list)))));
      const known = new Set(swarm.tasks().map(({ id }) => id));
      const service = act();
      const slots = slotsOf(service).filter(({ slot }) => slot === (ended?.slot ?? slot));
      const expected = swarm.store.view((tx) => {
        const dryRun = new DryRun(tx, swarm.clock.date(), { services: [service] });
        if (ended) dryRun.stop(ended);
        return slots.map((slot) => {
          const request = { task: dryRun.taskOf(slot), answers };
          const first = foreseen(place(dryRun, request));
          assert.equal(foreseen(dryRun.schedule(request)), first, 'a decision changes nothing');
          return first;
        });
      });
      if (ended) swarm.report(ended.id, TaskState.FAILED);
      await swarm.pass(5);
      const added = swarm.tasks(service.id).filter(({ id }) => !known.has(id));
      const actual = added.sort((a, b) => Number(a.slot - b.slot)).map(({ id }) => decisions.get(id));
      story.push(`${name}${ended ? `.${ended.slot} fails` : ''}`, ...expected);
      assert.deepEqual(actual, expected, story.join('\n'));
      for (const each of expected) kinds.add(each.replace(/:.*/s, ''));
    };
    for (const name of ['a', 'b', 'c']) {
      const spec = randomSpec(name, pick);
      await compare(name, () => {
        const service = swarm.control.createService(spec);
        return { ...service, endpoint: swarm.store.view((tx) => serviceOf(tx, spec)).endpoint };
      });
    }
    // A waiting task would take the room of the failed one.
    if (swarm.tasks().length > swarm.running().length) continue;
    const [first = assert.fail(), ...others] = swarm.running();
    const ended = pick(first, ...others);
    if (pick(true, false))
      swarm.changeNode(ended.nodeId, ({ spec }) =>
        Object.assign(spec ?? {}, { availability: NodeSpec_Availability.PAUSE }),
      );
    await compare(ended.serviceAnnotations?.name ?? '', () => swarm.service(ended.serviceId), ended);
  }
  for (const kind of [...nodeIds, 'no-node', 'data-node', 'second-writer']) assert.ok(kinds.has(kind), kind);
});
