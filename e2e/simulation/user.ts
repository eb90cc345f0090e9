/** A user's way to the swarm. A command that fails may still have had its effect. */
import { setTimeout as sleep } from 'node:timers/promises';
import { clone, create } from '@bufbuild/protobuf';
import { errorText, SkeinError } from '../../packages/skein/src/base/index.ts';
import type { Meta } from '../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import {
  ConfigSpecSchema,
  type NodeSpec,
  NodeSpec_Availability,
  NodeSpecSchema,
  type ServiceSpec,
  ServiceSpecSchema,
} from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { NodeRole, UpdateStatus_UpdateState as State } from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import type { Control } from '../../packages/skein/src/swarm/manager/control/types.ts';
import { NotLeader } from '../../packages/skein/src/swarm/manager/index.ts';
import type { SwarmNode } from '../../packages/skein/src/swarm/node/types.ts';
import type { Host } from './host.ts';
import { absent, type Change, nodeValue, present, rolledBackValue, serviceValue } from './rules/changes.ts';
import type { Finding } from './verdicts.ts';
import type { World } from './world.ts';

export interface Call {
  readonly signal: AbortSignal;
  /** Says which values of a setting fulfil the command. */
  sets(setting: string, ...values: string[]): void;
}
export type Request<T> = (control: Control, call: Call) => T | Promise<T>;
export type Outcome<T = unknown> = Promise<{ result: T } | undefined>;
/** Says why a command may fail. @param withinMs the time of the command, and shortly before it. */
export type Excuse = (withinMs: number) => Finding;

const place = {
  listenAddress: '0.0.0.0:2377',
  advertiseAddress: '',
  dataPathAddress: '',
  availability: 'active',
} as const;
export const initRequest = {
  ...place,
  ...{ dataPathPort: 0, usesWireguard: undefined, forceNewCluster: false },
  ...{ defaultAddressPool: [], subnetSize: 0, spec: undefined },
};

/** A command waits this long for a leader. The keeper lets it wait for a daemon, too. */
const patienceMs = 20_000;
/** After a fault, connections and sessions have to be opened again. */
const recoveryMs = 10_000;

export const conflict = 'another command is in its way';

export const needs =
  (...hosts: (Host | undefined)[]): Excuse =>
  (withinMs) =>
    hosts.some((host) => host?.hasFault(withinMs)) && 'a host that it needs has a fault';

export class User {
  readonly world: World;
  /** The commands that have no answer yet. */
  open = 0;

  constructor(world: World) {
    this.world = world;
  }

  /** Notes a command and its outcome. @returns undefined if it has failed. */
  async attempt<T>(what: string, command: () => Promise<T>, excuse?: Excuse): Outcome<T> {
    const { world } = this;
    const begunAt = world.now;
    const excuseNow = (): Finding => !world.isGentle && excuse?.(world.now - begunAt + recoveryMs);
    const excuseBefore = excuseNow();
    world.history.note(`$ ${what}`);
    this.open++;
    try {
      const result = await command();
      world.judge('commands', false, excuseBefore || excuseNow());
      return { result };
    } catch (error) {
      world.history.note(`  failed: ${what}: ${errorText(error)}`);
      const isDefect = error instanceof TypeError || error instanceof RangeError || error instanceof ReferenceError;
      if (isDefect) world.judge('commands', `${what}: ${error.stack}`);
      else world.judge('commands', `${what}: ${errorText(error)}`, excuseBefore || excuseNow());
      return undefined;
    } finally {
      this.open--;
    }
  }

  /** Asks the managers in turn, until one does not refer to the leader. */
  ask<T>(what: string, request: Request<T>, excuse?: Excuse): Outcome<T> {
    const { world } = this;
    let asked: Host | undefined;
    const command = async (): Promise<T> => {
      for (const end = world.now + patienceMs; world.now < end; await sleep(200)) {
        const first = world.dice.between(0, world.hosts.length - 1);
        for (asked of [...world.hosts.slice(first), ...world.hosts.slice(0, first)].filter(({ manager }) => manager)) {
          const changes: Change[] = [];
          try {
            const result = await asked.call((node) => this.#answer(node, request, changes));
            for (const change of changes) change.acknowledgedAt = world.now;
            return result;
          } catch (error) {
            if (!(error instanceof NotLeader) && !(asked.daemon === undefined && changes.length === 0)) throw error;
          }
        }
      }
      throw new SkeinError('Unavailable', 'no manager leads');
    };
    return this.attempt(what, command, (withinMs) => {
      if (world.lacksQuorum(withinMs)) return 'half of the managers have a fault';
      return needs(asked, world.leader)(withinMs) || excuse?.(withinMs);
    });
  }

  /** The steps of `api/leader.ts` on one manager. */
  async #answer<T>(node: SwarmNode, request: Request<T>, changes: Change[]): Promise<T> {
    const [group, signal, begunAt] = [node.managerGroup(), AbortSignal.timeout(60_000), this.world.now];
    if (group === undefined) throw new NotLeader();
    const failure = await group.current(signal).catch((error: unknown) => ({ error }));
    if (node.managerGroup() !== group) throw new NotLeader();
    if (failure) throw failure.error;
    const [since, control] = [group.losses, node.control()];
    control.store.view((tx) => this.world.changes.judge(tx, begunAt));
    const sets: Call['sets'] = (setting, ...values) => void changes.push(this.world.changes.ask(setting, values));
    const result = await request(control, { signal, sets });
    await group.settled(since);
    return result;
  }

  /** Repeats a command until it works. The run's own limit ends the wait. */
  async insist<T>(command: () => Outcome<T>): Promise<T> {
    for (; ; await sleep(5_000)) {
      const outcome = await command();
      if (outcome) return outcome.result;
    }
  }

  /** Each manager that answers has to show all acknowledged changes. */
  read(): Outcome {
    return this.ask('ls', () => {});
  }

  /** @param before runs on each manager that gets the command. */
  createConfig(before?: () => void): Outcome {
    const name = `config${this.world.nextNumber()}`;
    return this.ask(`config create ${name}`, (control, { sets }) => {
      before?.();
      this.#refusesOldVersions(control);
      sets(`config ${name}`, present);
      return control.createConfig(create(ConfigSpecSchema, { annotations: { name }, data: Buffer.from(name) }));
    });
  }

  /** A user who has read an object before its last change would undo that change. */
  #refusesOldVersions(control: Control): void {
    const [node, service] = control.store.view((tx) => [tx.list('node')[0], tx.findByName('service', 'web')] as const);
    const older = (object: { meta?: Meta | undefined }): bigint => (object.meta?.version?.index ?? 0n) - 1n;
    try {
      if (this.world.dice.chance(0.5) && node?.spec) control.updateNode(node.id, older(node), node.spec);
      else if (service?.spec) control.updateService(service.id, older(service), service.spec, { rollback: 'none' });
      else return;
      this.world.judge('changes', 'a manager accepts an update of an old version');
    } catch (error) {
      if (!errorText(error).includes('update out of sequence')) throw error;
    }
  }

  /** Like the next two, it does nothing if another command has made it pointless. */
  createService(spec: ServiceSpec): Outcome {
    const name = spec.annotations?.name ?? '';
    return this.ask(`service create ${name}`, (control, { sets }) => {
      if (control.store.view((tx) => tx.findByName('service', name))) return;
      sets(`service ${name}`, serviceValue(spec));
      control.createService(spec);
    });
  }

  removeService(name: string): Outcome {
    return this.ask(`service rm ${name}`, (control, { sets }) => {
      const service = control.store.view((tx) => tx.findByName('service', name));
      if (service === undefined) return;
      sets(`service ${name}`, absent);
      control.removeService(service.id);
    });
  }

  /** @param change undefined for a rollback. */
  updateService(what: string, name: string, change?: (spec: ServiceSpec) => void): Outcome {
    return this.ask(`service ${what} ${name}`, (control, { sets }) => {
      const service = control.store.view((tx) => tx.findByName('service', name));
      const { id = '', meta, spec, previousSpec, updateStatus } = service ?? {};
      const base = change ? spec : previousSpec;
      if (base === undefined) return;
      const next = clone(ServiceSpecSchema, base);
      change?.(next);
      // A rollback skips a spec that has not worked yet, and keeps the number of replicas that was set meanwhile.
      const isSettled = [State.COMPLETED, State.ROLLBACK_COMPLETED].includes(updateStatus?.state ?? 0);
      const earlier = previousSpec && !isSettled ? [previousSpec, { ...previousSpec, mode: next.mode }] : [];
      const fallbacks = [spec, ...earlier];
      sets(`service ${name}`, serviceValue(next), ...fallbacks.map(rolledBackValue));
      const rollback = change ? 'none' : 'previous';
      control.updateService(id, meta?.version?.index ?? 0n, change ? next : (spec as ServiceSpec), { rollback });
    });
  }

  updateNode(
    what: string,
    host: Host,
    change: Partial<Pick<NodeSpec, 'availability' | 'desiredRole'>>,
    excuse?: Excuse,
  ): Outcome {
    const { nodeId } = host;
    const request: Request<unknown> = (control, { sets }) => {
      const { id, meta, spec } = control.findNode(nodeId);
      const next = { ...clone(NodeSpecSchema, spec as NodeSpec), ...change };
      sets(`node ${id}`, nodeValue(next));
      return control.updateNode(id, meta?.version?.index ?? 0n, next);
    };
    return this.ask(`node ${what} ${host.name}`, request, excuse);
  }

  async join(host: Host, role: 'manager' | 'worker', excuse?: Excuse): Outcome {
    const { world } = this;
    const [first] = world.hosts;
    const token = await this.ask(`swarm join-token ${role}`, (control) => control.cluster().rootCa?.joinTokens?.[role]);
    if (token === undefined) return undefined;
    const request = { ...place, remoteAddresses: [`${first?.machine.address}:2377`], joinToken: token.result ?? '' };
    const outcome = await this.attempt(
      `${host.name} joins as a ${role}`,
      () => host.call((node) => node.join(request)),
      (withinMs) => needs(...world.managers(), host)(withinMs) || excuse?.(withinMs),
    );
    const desiredRole = role === 'manager' ? NodeRole.MANAGER : NodeRole.WORKER;
    const value = nodeValue({ availability: NodeSpec_Availability.ACTIVE, desiredRole });
    if (outcome) world.changes.ask(`node ${host.nodeId}`, [value]).acknowledgedAt = world.now;
    return outcome;
  }

  /** Waits for the effect of a command. Once that is excused, the check at rest takes over. */
  async expect(wrong: () => Finding, limitMs: number, excuse: Excuse): Promise<void> {
    const { world } = this;
    const excuseNow = (): Finding => !world.isGentle && (excuse(recoveryMs) || needs(...world.managers())(recoveryMs));
    const troubledMs = (): number => world.hosts.reduce((sum, host) => sum + host.troubledMs(world.now - begunAt), 0);
    const begunAt = world.now;
    for (; ; await sleep(1_000)) {
      const [text, reason, ms] = [wrong(), excuseNow(), world.now - begunAt];
      const delayMs = world.isGentle && troubledMs() > 0 ? troubledMs() + recoveryMs : 0;
      if (!text || reason || ms > limitMs + delayMs)
        return world.judge('effects', text && `${text} after ${ms} ms`, reason);
    }
  }
}
