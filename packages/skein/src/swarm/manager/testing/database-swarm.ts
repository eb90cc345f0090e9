/** The volume model's swarm with one database, and the commands that its user would run. */
import assert from 'node:assert/strict';
import { NodeSpec_Availability, type ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { changeClaims, isUnderWay, movesIn } from '../data/claims.ts';
import { endWaitForForgottenNodes } from '../data/roll-call.ts';
import { isAlive, isWanted } from '../model/tasks.ts';
import { World } from './volume-model/world.ts';
import { type Options, withVolumes } from './volume-specs.ts';

export const { signal } = new AbortController();
export const restartTicks = 20;

/** A new swarm whose service `db` has written to `data` on n1. */
export class Swarm extends World {
  /** Most tests have no node that joined after the backup, so they skip that wait. */
  awaitsForgottenNodes = false;

  static async with(options: Options = {}): Promise<Swarm> {
    const swarm = new Swarm((count) => count - 1);
    await swarm.restartLoops();
    await swarm.deploy(withVolumes('db', ['data'], options));
    return swarm;
  }

  override backUp(): ReturnType<World['backUp']> {
    const restore = super.backUp();
    return async (isNoticed) => {
      await restore(isNoticed);
      if (!this.awaitsForgottenNodes) this.store.update(endWaitForForgottenNodes);
    };
  }

  async finish<T>(command: Promise<T>): Promise<T> {
    const [result] = await Promise.all([command, this.pass(1)]);
    return result;
  }

  /** @returns the command's warnings, without the note that the service will not fail over. */
  async deploy(spec: ServiceSpec): Promise<string> {
    const warnings = await this.finish(this.volumes.warnings(spec, undefined, signal));
    this.control.createService(spec);
    await this.pass(5);
    return warnings.filter((line) => !line.startsWith('Note: ')).join('\n');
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

  /** Restores a backup that has the services, but no claims. */
  async forgetClaims(): Promise<void> {
    this.store.update((tx) => changeClaims(tx, () => []));
    await this.backUp()();
    await this.pass(1);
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
