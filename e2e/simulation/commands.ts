/** The things that users do while the faults happen. Several run at once, but only one at a time concerns a node. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { clone, create } from '@bufbuild/protobuf';
import {
  type ClusterSpec,
  ClusterSpecSchema,
  ConfigSpecSchema,
  NodeSpec_Availability,
} from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import {
  CAConfigSchema,
  EncryptionConfigSchema,
  NodeRole,
} from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { setImage } from '../../packages/skein/src/swarm/manager/testing/cluster.ts';
import { cache, specOf, volume } from './application.ts';
import type { Host } from './host.ts';
import { User } from './user.ts';

export const hasManagerFiles = ({ disk }: Host): boolean =>
  ['manager', 'keys.json'].some((name) => existsSync(join(disk.directory, 'swarm', name)));

export class Commands extends User {
  /** The configs whose creation has been acknowledged. */
  readonly #acknowledged: string[] = [];
  readonly #busy = new Set<Host>();
  #number = 0;
  #isRotating = false;

  readonly all = {
    write: async () => {
      const name = `config${++this.#number}`;
      const spec = create(ConfigSpecSchema, { annotations: { name }, data: Buffer.from(name) });
      if (await this.ask(`config create ${name}`, (control) => control.createConfig(spec)))
        this.#acknowledged.push(name);
      await this.readConfigs();
    },
    update: async () => {
      const image = `${this.world.dice.chance(0.25) ? 'broken' : 'web'}:${++this.#number}`;
      await this.updateService(`update --image ${image}`, 'web', (spec) => setImage(spec, image));
    },
    rollback: () => this.updateService('rollback', 'web', () => {}, 'previous'),
    scale: () => this.#scale('web', this.world.dice.between(1, 5)),
    'stop and start': async () => {
      const name = this.#pickWriter();
      await this.#scale(name, 0);
      await this.#wait();
      await this.insist(() => this.#scale(name, 1));
    },
    'create again': async () => {
      await this.ask('service rm cache', (control) => control.removeService(control.findService('cache').id));
      await this.insist(() =>
        this.ask('service create cache', (control) => {
          const services = control.store.view((tx) => tx.list('service'));
          return services.some(({ spec }) => spec?.annotations?.name === 'cache') || control.createService(cache());
        }),
      );
    },
    'create and remove': async () => {
      const name = `brief${++this.#number}`;
      await this.ask(`service create ${name}`, (control) => control.createService(specOf(name, 2)));
      await this.#wait();
      await this.ask(`service rm ${name}`, (control) => control.removeService(control.findService(name).id));
    },
    'restart the database': () =>
      this.updateService('update --force', this.#pickWriter(), ({ task }) =>
        Object.assign(task ?? {}, { forceUpdate: BigInt(++this.#number) }),
      ),
    drain: (wanted?: Host) =>
      this.#withNode(wanted, async (host) => {
        using _drained = host.trouble('user');
        await this.updateNode('drain', host, { availability: NodeSpec_Availability.DRAIN });
        await this.#wait();
        await this.insist(() => this.updateNode('activate', host, { availability: NodeSpec_Availability.ACTIVE }));
      }),
    'change a role': (wanted?: Host) => this.#withNode(wanted, (host) => this.#changeRole(host)),
    'leave and join': (wanted?: Host) => this.#withNode(wanted, (host) => this.#leaveAndJoin(host)),
    'rotate the root': () => this.#rotate(),
    'change the lock': () => this.#changeLock(),
    'move the volume': (wanted?: Host) =>
      this.#withNode(wanted, async ({ name, nodeId: Node }) => {
        await this.ask(`volume move ${volume} ${name}`, ({ volumes }, signal) =>
          volumes.startMove({ Volume: volume, Node, From: '' }, signal),
        );
      }),
    'change the data path': async () => {
      const [wireguard, port] = [this.world.dice.chance(0.5), this.world.dice.pick([4789, 4790])];
      await this.ask(
        `swarm update --data-path ${wireguard ? 'wireguard' : 'vxlan'} --data-path-port ${port}`,
        (control) => control.changeNetwork({ wireguard, port, addressPools: [] }),
      );
    },
  } satisfies Record<string, (wanted?: Host) => Promise<unknown>>;

  /** @returns whether a manager has answered. */
  async readConfigs(): Promise<boolean> {
    const expected = [...this.#acknowledged];
    const found = await this.ask('config ls', ({ store }) =>
      store.view((tx) => tx.list('config').map(({ spec }) => spec?.annotations?.name)),
    );
    const lost = found && expected.find((name) => !found.result.includes(name));
    if (found) this.world.check('no acknowledged change is lost', lost && `${lost} is missing`);
    return found !== undefined;
  }

  #pickWriter(): string {
    return this.world.dice.pick(['db', 'ledger', 'cache']) ?? '';
  }

  #scale(name: string, count: number): Promise<{ result: unknown } | undefined> {
    return this.updateService(`scale ${count}`, name, ({ mode }) =>
      Object.assign(mode.value ?? {}, { replicas: BigInt(count) }),
    );
  }

  #wait(): Promise<void> {
    return sleep(this.world.dice.span(100, 30_000));
  }

  /** The first host stays a manager, so that the others can always find one. */
  async #withNode(wanted: Host | undefined, command: (host: Host) => Promise<void>): Promise<void> {
    const free = this.world.hosts.slice(1).filter((each) => !this.#busy.has(each));
    const host = free.find((each) => each === wanted) ?? this.world.dice.pick(free);
    if (host === undefined) return;
    this.#busy.add(host);
    await command(host);
    this.#busy.delete(host);
  }

  async #changeRole(host: Host): Promise<void> {
    const { dice } = this.world;
    let isPromotion = this.world.read((tx) => tx.get('node', host.nodeId)?.spec?.desiredRole) !== NodeRole.MANAGER;
    for (; ; isPromotion = !isPromotion) {
      const desiredRole = isPromotion ? NodeRole.MANAGER : NodeRole.WORKER;
      if (!(await this.updateNode(isPromotion ? 'promote' : 'demote', host, { desiredRole }))) return;
      if (dice.chance(0.5)) break;
      await sleep(dice.chance(0.7) ? dice.between(0, 1_500) : dice.span(1, 30_000));
    }
    if (isPromotion) await this.expect(() => !host.manager && `${host.name} is not a manager`, 90_000);
    else await this.expect(() => hasManagerFiles(host) && `${host.name} has the files of a manager`, 30_000);
  }

  async #leaveAndJoin(host: Host): Promise<void> {
    const { world } = this;
    const isKept = world.read((tx) => tx.get('node', host.nodeId)?.spec?.desiredRole) !== NodeRole.WORKER;
    const isTarget = world.read((tx) => tx.list('cluster')[0]?.volumeMoves.some(({ to }) => to === host.nodeId));
    if (isKept || isTarget || host.manager || host.kernel.volumes.volumes.has(volume)) return;
    using _left = host.trouble('user');
    const role = world.dice.chance(0.3) ? 'manager' : 'worker';
    // A join that has failed may still have made a manager. Its forced leave can cost the quorum, as in Docker.
    for (let hasJoined = false, mayVote = false; !hasJoined; mayVote = role === 'manager') {
      if (world.dice.chance(0.5) || mayVote) await this.#removeNodes(host);
      await this.#wait();
      await this.insist(() =>
        this.attempt(`${host.name} leaves`, () =>
          host.call(async (node) => node.status().localNodeState === 'inactive' || (await node.leave(true))),
        ),
      );
      await this.#removeNodes(host);
      hasJoined = (await this.join(host, role)) !== undefined;
    }
    // A failed attempt may have left a node behind.
    await this.#removeNodes(host, host.nodeId);
  }

  /** Removes the nodes that the host has been, and those that never had a session. */
  async #removeNodes(host: Host, kept = ''): Promise<void> {
    const isAlone = (): boolean => this.world.hosts.every((each) => each === host || each.troubledMs(0, 'user') === 0);
    await this.insist(() =>
      this.ask(`node rm --force ${host.name}`, (control) => {
        for (const { id, description, spec, meta } of control.store.view((tx) => tx.list('node'))) {
          if (id === kept || (description ? description.hostname !== host.name : !isAlone())) continue;
          if (spec?.desiredRole === NodeRole.MANAGER)
            control.updateNode(id, meta?.version?.index ?? 0n, { ...spec, desiredRole: NodeRole.WORKER });
          control.removeNode(id, true);
        }
      }),
    );
  }

  /** Turns autolock off, or gives it a new key, with the steps of `api/routes/swarm.ts`. */
  async #changeLock(): Promise<void> {
    const autoLockManagers = this.world.dice.chance(0.8);
    await this.ask(`swarm update --autolock=${autoLockManagers}`, async (control) => {
      const { spec, meta } = control.cluster();
      const next = clone(ClusterSpecSchema, spec as ClusterSpec);
      next.encryptionConfig = create(EncryptionConfigSchema, { autoLockManagers });
      const rotation = { workerToken: false, managerToken: false, unlockKey: true };
      await control.updateCluster(meta?.version?.index ?? 0n, next, rotation);
      const key = control.unlockKey();
      if (key === '') return;
      const workers = control.store.view((tx) => tx.list('node')).filter(({ role }) => role === NodeRole.WORKER);
      this.world.unlockKeys.set(key, new Set(workers.map(({ id }) => id)));
      control.confirmUnlockKey(key);
    });
  }

  async #rotate(): Promise<void> {
    if (this.#isRotating) return;
    this.#isRotating = true;
    const isRotating = () => this.world.read((tx) => tx.list('cluster')[0]?.rootCa?.rootRotation);
    const rotate = () =>
      this.ask('swarm ca --rotate', (control) => {
        const { spec, meta } = control.cluster();
        const next = clone(ClusterSpecSchema, spec as ClusterSpec);
        next.caConfig ??= create(CAConfigSchema);
        next.caConfig.forceRotate++;
        const unchanged = { workerToken: false, managerToken: false, unlockKey: false };
        return control.updateCluster(meta?.version?.index ?? 0n, next, unchanged);
      });
    while ((await rotate()) && this.world.dice.chance(0.5)) await sleep(this.world.dice.span(5, 10_000));
    await this.expect(() => isRotating() && 'the root is still being rotated', 20_000);
    this.#isRotating = false;
  }
}
