/** For tests: a new swarm of three nodes with paths on their hosts, and the steps of the commands that deploy to it. */
import assert from 'node:assert/strict';
import { setImmediate as turn } from 'node:timers/promises';
import { clone } from '@bufbuild/protobuf';
import { plannedNodeLabel } from '../../../base/containers/compose-labels.ts';
import type { VolumeCheck } from '../../../base/engine-api/index.ts';
import { silentLogger } from '../../../base/index.ts';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { type ServiceSpec, ServiceSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import { type NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { partOf } from '../../../base/testing.ts';
import type { Inventory, NodeVolumes } from '../../rpc/index.ts';
import { withLabel } from '../../spec/index.ts';
import { VolumeControl } from '../control/volumes.ts';
import { Role } from '../data/claims.ts';
import { isWanted } from '../model/tasks.ts';
import { TestCluster } from './cluster.ts';
import { FakeNodes } from './volume-nodes.ts';
import { type Change, label } from './volume-specs.ts';

type PathState = NonNullable<Inventory['paths']>[string];

export const { signal } = new AbortController();
export const nodeIds = ['n1', 'n2', 'n3'];
export const restartTicks = 20;
const tickMs = 400;

export class DeployingSwarm extends TestCluster {
  readonly nodes = new FakeNodes(this.clock, nodeIds);
  override nodeVolumes = partOf<NodeVolumes>({
    order: (...order) => this.nodes.api.order(...order),
    list: async (nodeId, limit, measure, more) => {
      const states = (more?.paths ?? []).map((path) => [path, this.#paths.get(`${nodeId} ${path}`) ?? 'missing']);
      return { ...(await this.nodes.api.list(nodeId, limit, measure, more)), paths: Object.fromEntries(states) };
    },
  });
  readonly volumes = new VolumeControl({
    store: this.store,
    logger: silentLogger(),
    nodeVolumes: this.nodeVolumes,
    copied: () => 0,
    now: this.clock.date,
  });
  /** By `NODE PATH`. Other paths are missing. */
  readonly #paths = new Map<string, PathState>();

  static async start(): Promise<DeployingSwarm> {
    const swarm = new DeployingSwarm();
    for (const id of nodeIds) swarm.addNode(id);
    swarm.behaviour = (task) => swarm.#start(task);
    await swarm.restartLoops();
    return swarm;
  }

  #start(task: Task): TaskState | undefined {
    const node = this.nodes.get(task.nodeId);
    if (node.admit(task, 'prepare') ?? node.admit(task, 'start')) return undefined;
    for (const { volume, role } of task.expectedVolumes)
      if (role !== Role.READER) node.volumes.get(volume)?.writes.push(1);
    return TaskState.RUNNING;
  }

  async pass(ticks: number): Promise<void> {
    for (let tick = 0; tick < ticks; tick++) {
      await turn();
      await this.clock.advanceAsync(tickMs);
      this.run(1, 1);
    }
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

  id(name = ''): string {
    return this.store.view((tx) => tx.findByName('service', name)?.id) ?? assert.fail(name);
  }

  /** @returns the node, the state and the error of each task that should run. */
  ps(name: string): string {
    const tasks = this.tasks(this.id(name)).filter(isWanted);
    return tasks
      .map(({ nodeId, status }) => `${nodeId} ${TaskState[status?.state ?? 0]} ${status?.err}`.trim())
      .join('\n');
  }

  setState(nodeId: string, state: NodeStatus_State): void {
    this.changeNode(nodeId, ({ status }) => Object.assign(status ?? {}, { state }));
  }

  putPath(path: string, nodeIds: readonly string[], state: PathState = 'filled'): void {
    for (const id of nodeIds) this.#paths.set(`${id} ${path}`, state);
  }

  check(specs: readonly ServiceSpec[]): Promise<VolumeCheck> {
    return this.finish(this.volumes.check(specs, signal));
  }

  /** Creates the services as `--compose` does, each after the one before it has started. */
  async deployStack(specs: readonly ServiceSpec[]): Promise<void> {
    const { Groups, Nodes, Errors } = await this.check(specs);
    assert.deepEqual(Errors, []);
    for (const spec of specs) {
      const isMember = ({ Services }: { Services: string[] }) => Services.includes(spec.annotations?.name ?? '');
      const [group, planned] = [Groups.find(isMember), Nodes.find(isMember)];
      if (group) label(withLabel, group.Volumes.join())(spec);
      if (planned) label(plannedNodeLabel, planned.NodeID)(spec);
      await this.deploy(spec);
    }
  }

  /** @returns the command's warnings. */
  async change(name: string, change: Change): Promise<string> {
    const before = this.service(this.id(name)).spec ?? assert.fail();
    const spec = clone(ServiceSpecSchema, before);
    change(spec);
    const warnings = await this.finish(this.volumes.warnings(spec, before, signal));
    this.update(this.id(name), change);
    await this.pass(restartTicks);
    return warnings.join('\n');
  }

  /** @returns the nodes on which the service has run a task that should still run. */
  where(name: string): string[] {
    return this.running(this.id(name))
      .map(({ nodeId }) => nodeId)
      .sort();
  }
}
