/** A user's way to the swarm. A command that fails may still have had its effect. */
import { setTimeout as sleep } from 'node:timers/promises';
import { clone } from '@bufbuild/protobuf';
import { errorText, SkeinError } from '../../packages/skein/src/base/index.ts';
import {
  type NodeSpec,
  NodeSpecSchema,
  type ServiceSpec,
  ServiceSpecSchema,
} from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { NotLeader } from '../../packages/skein/src/swarm/manager/index.ts';
import type { Control } from '../../packages/skein/src/swarm/manager/types.ts';
import type { SwarmNode } from '../../packages/skein/src/swarm/node/types.ts';
import type { Host } from './host.ts';
import type { World } from './world.ts';

export type Request<T> = (control: Control, signal: AbortSignal) => T | Promise<T>;

const place = {
  listenAddress: '0.0.0.0:2377',
  advertiseAddress: '',
  dataPathAddress: '',
  availability: 'active',
} as const;
export const initRequest = {
  ...place,
  ...{ dataPathPort: 0, usesWireguard: false, forceNewCluster: false },
  ...{ defaultAddressPool: [], subnetSize: 0, spec: undefined },
};

/** The steps of `api/leader.ts` on one manager. */
async function answer<T>(node: SwarmNode, request: Request<T>): Promise<T> {
  const [group, signal] = [node.managerGroup(), AbortSignal.timeout(60_000)];
  if (group === undefined) throw new NotLeader();
  await group.current(signal);
  if (node.managerGroup() !== group) throw new NotLeader();
  const since = group.losses;
  const result = await request(node.control(), signal);
  await group.settled(since);
  return result;
}

export class User {
  readonly world: World;

  constructor(world: World) {
    this.world = world;
  }

  /** Notes a command and its outcome. @returns undefined if it has failed. */
  async attempt<T>(what: string, command: () => Promise<T>): Promise<{ result: T } | undefined> {
    const { history } = this.world;
    history.note(`$ ${what}`);
    try {
      return { result: await command() };
    } catch (error) {
      const isDefect = error instanceof TypeError || error instanceof RangeError || error instanceof ReferenceError;
      this.world.check('commands fail with a reason', isDefect && `${what}: ${error.stack}`);
      history.note(`  failed: ${what}: ${errorText(error)}`);
      return undefined;
    }
  }

  /** Asks the managers in turn, until one does not refer to the leader. */
  ask<T>(what: string, request: Request<T>): Promise<{ result: T } | undefined> {
    return this.attempt(what, async () => {
      const { dice, hosts } = this.world;
      const first = dice.between(0, hosts.length - 1);
      for (const host of [...hosts.slice(first), ...hosts.slice(0, first)].filter(({ manager }) => manager)) {
        try {
          return await host.call((node) => answer(node, request));
        } catch (error) {
          if (!(error instanceof NotLeader)) throw error;
        }
      }
      throw new SkeinError('Unavailable', 'no manager leads');
    });
  }

  /** Repeats a command until it works. The run's own limit ends the wait. */
  async insist<T>(command: () => Promise<{ result: T } | undefined>): Promise<T> {
    for (; ; await sleep(5_000)) {
      const outcome = await command();
      if (outcome) return outcome.result;
    }
  }

  updateService(
    what: string,
    name: string,
    change: (spec: ServiceSpec) => void,
    rollback: 'none' | 'previous' = 'none',
  ) {
    return this.ask(`service ${what} ${name}`, (control) => {
      const { id, meta, spec } = control.findService(name);
      const next = clone(ServiceSpecSchema, spec as ServiceSpec);
      change(next);
      return control.updateService(id, meta?.version?.index ?? 0n, next, { rollback });
    });
  }

  updateNode(what: string, host: Host, change: Partial<Pick<NodeSpec, 'availability' | 'desiredRole'>>) {
    const { nodeId } = host;
    return this.ask(`node ${what} ${host.name}`, (control) => {
      const { id, meta, spec } = control.findNode(nodeId);
      return control.updateNode(id, meta?.version?.index ?? 0n, {
        ...clone(NodeSpecSchema, spec as NodeSpec),
        ...change,
      });
    });
  }

  async join(host: Host, role: 'manager' | 'worker'): Promise<{ result: unknown } | undefined> {
    const token = await this.ask(`swarm join-token ${role}`, (control) => control.cluster().rootCa?.joinTokens?.[role]);
    const remoteAddresses = [`${this.world.hosts[0]?.machine.address}:2377`];
    const request = { ...place, remoteAddresses, joinToken: token?.result ?? '' };
    return token && this.attempt(`${host.name} joins as a ${role}`, () => host.call((node) => node.join(request)));
  }

  /** Without troubles, the swarm has to get there in time. @param wrong is false also after a contrary command. */
  async expect(wrong: () => string | false | undefined, ms: number): Promise<void> {
    const { world } = this;
    const text = await world.until(wrong, ms);
    if (world.isCalm(ms + 60_000))
      world.check('without faults, commands take effect soon', text && `${text} after ${ms} ms`);
  }
}
