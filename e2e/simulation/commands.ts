/** The things that users do while the faults happen. Several run at once, but only one at a time concerns a node. */
import { setTimeout as sleep } from 'node:timers/promises';
import { clone, create } from '@bufbuild/protobuf';
import {
  type Cluster,
  DataPathChange_Phase,
  VolumeMove_Phase,
} from '../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import {
  type ClusterSpec,
  ClusterSpecSchema,
  NodeSpec_Availability,
} from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import {
  CAConfigSchema,
  EncryptionConfigSchema,
  NodeRole,
  UpdateStatus_UpdateState,
} from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { movesIn } from '../../packages/skein/src/swarm/manager/data/claims.ts';
import {
  currentPath,
  lastChange,
  runningChange,
} from '../../packages/skein/src/swarm/manager/members/data-path/paths.ts';
import { setImage } from '../../packages/skein/src/swarm/manager/testing/cluster.ts';
import { cache, missingImage, specOf, volume } from './application.ts';
import { meetFailingPulls } from './failing-pulls.ts';
import type { Host } from './host.ts';
import { activate, drain, rebalance } from './planned-work.ts';
import { absent, pathValue } from './rules/changes.ts';
import { conflict, type Excuse, needs, type Outcome, type Request, User } from './user.ts';
import { type Cause, causes, type Finding } from './verdicts.ts';

export class Commands extends User {
  readonly #busy = new Set<Host>();
  /** Grows with each command that changes the service. */
  readonly #changes = { web: 0, site: 0 };
  #isRotating = false;
  #needsAllNodes = false;

  readonly all = {
    write: async () => {
      await this.createConfig();
      await this.read();
    },
    update: () => this.update('web', ['broken', missingImage, 'web', 'web', 'web']),
    release: () => this.update('site', ['crashing', 'deaf', 'site']),
    rollback: () => {
      this.#changes.web++;
      return this.updateService('rollback', 'web');
    },
    scale: () => this.#scaleWeb(this.world.dice.between(1, 5)),
    'stop and start': async () => {
      const name = this.#pickWriter();
      await this.#scale(name, 0);
      await this.#wait();
      await this.insist(() => this.#scale(name, 1));
    },
    'create again': async () => {
      await this.removeService('cache');
      await this.insist(() => this.createService(cache()));
    },
    'create and remove': async () => {
      const name = `brief${this.world.nextNumber()}`;
      await this.createService(specOf(name, 2));
      await this.#wait();
      await this.removeService(name);
    },
    'restart the database': () =>
      this.updateService('update --force', this.#pickWriter(), ({ task }) =>
        Object.assign(task ?? {}, { forceUpdate: BigInt(this.world.nextNumber()) }),
      ),
    drain: (wanted?: Host) =>
      this.#withNode(wanted ?? this.#pickHostOfWriter(), this.world.hosts, async (host) => {
        using _drained = host.trouble('drained');
        await this.updateNode('drain', host, { availability: NodeSpec_Availability.DRAIN });
        await this.#wait();
        await activate(this, host);
        // The tasks are spread unevenly now, so fewer replicas leave gaps between the slots.
        if (this.world.dice.chance(0.4)) await this.#scaleWeb(2);
        else if (this.world.dice.chance(0.5)) await this.#rebalance();
      }),
    'drain by command': (wanted?: Host) =>
      this.#withAllNodes(wanted ?? this.#pickHostOfWriter(), (host) => drain(this, host, 'done')),
    rebalance: () => this.#rebalance(),
    'meet failing pulls': (wanted?: Host) => this.meetFailingPulls(wanted),
    // The first host stays a manager, so that the others can always find one.
    'change a role': (wanted?: Host) =>
      this.#withNode(wanted, this.world.hosts.slice(1), (host) => this.#changeRole(host)),
    'leave and join': (wanted?: Host) =>
      this.#withNode(
        wanted,
        this.world.hosts.filter((host) => this.#mayLeave(host)),
        (host) => this.#leaveAndJoin(host),
      ),
    'rotate the root': () => this.#rotate(),
    'change the lock': () => this.#changeLock(),
    'move the volume': (wanted?: Host) => this.#move(wanted),
    'change the data path': () => this.#changeDataPath(),
  } satisfies Record<string, (wanted?: Host) => Promise<unknown>>;

  get #cluster(): Cluster | undefined {
    return this.world.read((tx) => tx.list('cluster')[0]);
  }

  /** The cause is the given one, or any. */
  meetFailingPulls(wanted?: Host, cause: Cause = this.world.dice.pick(causes) ?? 'update'): Promise<void> {
    return this.#withAllNodes(wanted, (host) => meetFailingPulls(this, host, cause));
  }

  /** A drain chooses the nodes for its volumes, and no user would remove one of these meanwhile. */
  async #withAllNodes(wanted: Host | undefined, command: (host: Host) => Promise<void>): Promise<void> {
    const { hosts } = this.world;
    if (this.#needsAllNodes || hosts.some((host) => host.troubledMs(0, 'left') > 0)) return;
    this.#needsAllNodes = true;
    await this.#withNode(wanted, hosts, command);
    this.#needsAllNodes = false;
  }

  /** `web` may have an update, or an image that never runs. */
  #rebalance(): Promise<void> {
    return this.world.dice.chance(0.5) ? rebalance(this, 'steady', 'done') : rebalance(this, 'web');
  }

  /** A good image has to arrive, and a broken one has to be rolled back. */
  async update(name: 'web' | 'site', kinds: readonly string[]): Promise<void> {
    const { world } = this;
    const kind = world.dice.pick(kinds);
    const [image, number] = [`${kind}:${world.nextNumber()}`, ++this.#changes[name]];
    if (!(await this.updateService(`update --image ${image}`, name, (spec) => setImage(spec, image)))) return;
    const { COMPLETED, ROLLBACK_COMPLETED, ROLLBACK_PAUSED } = UpdateStatus_UpdateState;
    const ends = kind === name ? [COMPLETED] : [ROLLBACK_COMPLETED, ROLLBACK_PAUSED];
    const wrong = (): Finding => {
      const status = world.read((tx) => tx.findByName('service', name))?.updateStatus;
      return !ends.includes(status?.state ?? 0) && `the update to ${image} says "${status?.message}"`;
    };
    const hasTask = ({ nodeId }: Host): boolean | undefined =>
      world.read((tx) => tx.tasksByNode(nodeId).some(({ serviceAnnotations }) => serviceAnnotations?.name === name));
    await this.expect(wrong, 90_000, (withinMs) => {
      if (number !== this.#changes[name] || world.hosts.every((host) => host.troubledMs(0, 'drained', 'left') > 0))
        return conflict;
      return needs(...world.hosts.filter(hasTask))(withinMs);
    });
  }

  #pickWriter(): string {
    return this.world.dice.pick(['db', 'ledger', 'cache']) ?? '';
  }

  /** @returns undefined for any host. */
  #pickHostOfWriter(): Host | undefined {
    const [writer] = this.world.running(this.world.dice.pick(['ledger', 'ledger', 'db', 'none']));
    return writer && this.world.hostOf(writer.kernel);
  }

  #scale(name: string, count: number): Outcome {
    return this.updateService(`scale ${count}`, name, ({ mode }) =>
      Object.assign(mode.value ?? {}, { replicas: BigInt(count) }),
    );
  }

  #scaleWeb(count: number): Outcome {
    this.#changes.web++;
    return this.#scale('web', count);
  }

  #wait(): Promise<void> {
    return sleep(this.world.dice.span(100, 30_000));
  }

  async #withNode(
    wanted: Host | undefined,
    among: readonly Host[],
    command: (host: Host) => Promise<void>,
  ): Promise<void> {
    const free = among.filter((each) => !this.#busy.has(each));
    const host = free.find((each) => each === wanted) ?? this.world.dice.pick(free);
    if (host === undefined) return;
    this.#busy.add(host);
    await command(host);
    this.#busy.delete(host);
  }

  async #move(wanted: Host | undefined): Promise<void> {
    const { world } = this;
    const copies = (): Host[] => world.hosts.filter(({ kernel }) => kernel.volumes.volumes.has(volume));
    let [target, id]: [Host | undefined, string | undefined] = [undefined, undefined];
    const excuse: Excuse = (withinMs) => {
      const isMoving = this.world
        .read(movesIn)
        ?.some((move) => move.to !== target?.nodeId && move.phase < VolumeMove_Phase.DONE);
      if (isMoving || target?.troubledMs(withinMs, 'drained')) return conflict;
      return needs(target, ...copies())(withinMs) || world.awaitsLeader(withinMs);
    };
    const others = world.hosts.filter(({ kernel }) => !kernel.running().some(({ service }) => service === 'db'));
    await this.#withNode(wanted, others, async (host) => {
      target = host;
      const request: Request<string> = async ({ volumes }, { signal, sets }) => {
        const begun = await volumes.startMove({ Volume: volume, Node: host.nodeId, From: '' }, signal);
        if (begun !== '') sets('last move', begun);
        return begun;
      };
      id = (await this.ask(`volume move ${volume} ${host.name}`, request, excuse))?.result;
    });
    const wrong = (): Finding => {
      const move = this.world.read(movesIn)?.find((each) => each.id === id);
      return move?.phase !== VolumeMove_Phase.DONE && `the move is in phase ${move?.phase}: ${move?.error}`;
    };
    if (id) await this.expect(wrong, 40_000, excuse);
  }

  async #changeDataPath(): Promise<void> {
    const { world } = this;
    const paths = [true, false].flatMap((wireguard) => [4789, 4790].map((port) => ({ wireguard, port })));
    const now = pathValue(this.#cluster && currentPath(this.#cluster));
    const path = world.dice.pick(paths.filter((each) => pathValue(each) !== now)) ?? { wireguard: false, port: 0 };
    const request: Request<string> = (control, { sets }) => {
      sets('data path', pathValue(path));
      return control.changeNetwork({ ...path, addressPools: [] });
    };
    const outcome = await this.ask(`swarm update --data-path ${pathValue(path)}`, request, (withinMs) => {
      const change = world.read(runningChange);
      const isChanging = change && pathValue(change.to) !== pathValue(path);

      return isChanging ? conflict : needs(...world.hosts)(withinMs) || world.awaitsLeader(withinMs);
    });
    const wrong = (): Finding => {
      const { id, phase = 0 } = world.read(lastChange) ?? {};
      const isDone = phase === DataPathChange_Phase.DONE || (id !== undefined && id !== outcome?.result);
      return !isDone && `the change of the data path is in the phase ${DataPathChange_Phase[phase]}`;
    };
    if (outcome?.result) await this.expect(wrong, 40_000, needs(...world.hosts));
  }

  async #changeRole(host: Host): Promise<void> {
    const { world } = this;
    const { dice } = world;
    // A demotion must leave a quorum, and a manager that is joining does not vote yet.
    const excuse: Excuse = (withinMs) =>
      needs(host, ...world.managers())(withinMs) || (this.#busy.size > 1 && conflict);
    let isPromotion = world.read((tx) => tx.get('node', host.nodeId)?.spec?.desiredRole) !== NodeRole.MANAGER;
    for (; ; isPromotion = !isPromotion) {
      const desiredRole = isPromotion ? NodeRole.MANAGER : NodeRole.WORKER;
      if (!(await this.updateNode(isPromotion ? 'promote' : 'demote', host, { desiredRole }, excuse))) return;
      if (dice.chance(0.5)) break;
      await sleep(dice.chance(0.7) ? dice.between(0, 1_500) : dice.span(1, 30_000));
    }
    if (isPromotion) await this.expect(() => !host.manager && `${host.name} is not a manager`, 90_000, needs(host));
    else
      await this.expect(() => host.hasManagerFiles && `${host.name} has the files of a manager`, 30_000, needs(host));
  }

  #mayLeave({ nodeId, manager, kernel }: Host): boolean {
    const isWorker = this.world.read((tx) => tx.get('node', nodeId)?.spec?.desiredRole) === NodeRole.WORKER;
    const isTarget = this.world.read(movesIn)?.some(({ to }) => to === nodeId);
    return isWorker && !isTarget && !this.#needsAllNodes && !manager && !kernel.volumes.volumes.has(volume);
  }

  async #leaveAndJoin(host: Host): Promise<void> {
    const { world } = this;
    using _left = host.trouble('left');
    const role = world.dice.chance(0.3) ? 'manager' : 'worker';
    const isInTheWay = (): Finding => {
      const cluster = this.#cluster;
      return (this.#isRotating || cluster?.rootCa?.rootRotation || world.read(runningChange)) && conflict;
    };
    // A join that has failed may still have made a manager. Its forced leave can cost the quorum, as in Docker.
    for (let hasJoined = false, mayVote = false; !hasJoined; mayVote = role === 'manager') {
      if (world.dice.chance(0.7) || mayVote) await this.#removeNodes(host);
      await this.#wait();
      const leave = (): Promise<unknown> =>
        host.call(async (node) => node.status().localNodeState === 'inactive' || (await node.leave(true)));
      await this.insist(() => this.attempt(`${host.name} leaves`, leave, needs(host)));
      await this.#removeNodes(host);
      hasJoined = (await this.join(host, role, isInTheWay)) !== undefined;
    }
    // A failed attempt may have left a node behind.
    await this.#removeNodes(host, host.nodeId);
  }

  /** Removes the nodes that the host has been, and those that never had a session. */
  async #removeNodes(host: Host, kept = ''): Promise<void> {
    const { world } = this;
    const isAlone = (): boolean => world.hosts.every((each) => each === host || each.troubledMs(0, 'left') === 0);
    const request: Request<void> = (control, { sets }) => {
      for (const { id, description, spec, meta } of control.store.view((tx) => tx.list('node'))) {
        if (id === kept || (description ? description.hostname !== host.name : !isAlone())) continue;
        sets(`node ${id}`, absent);
        if (spec?.desiredRole === NodeRole.MANAGER)
          control.updateNode(id, meta?.version?.index ?? 0n, { ...spec, desiredRole: NodeRole.WORKER });
        control.removeNode(id, true);
      }
    };
    await this.insist(() => this.ask(`node rm --force ${host.name}`, request));
  }

  /** Turns autolock off, or gives it a new key, with the steps of `api/routes/swarm.ts`. */
  async #changeLock(): Promise<void> {
    const autoLockManagers = this.world.dice.chance(0.8);
    await this.ask(`swarm update --autolock=${autoLockManagers}`, async (control, { sets }) => {
      const { spec, meta } = control.cluster();
      const next = clone(ClusterSpecSchema, spec as ClusterSpec);
      next.encryptionConfig = create(EncryptionConfigSchema, { autoLockManagers });
      const rotation = { workerToken: false, managerToken: false, unlockKey: true };
      sets('autolock', String(autoLockManagers));
      await control.updateCluster(meta?.version?.index ?? 0n, next, rotation);
      const key = control.unlockKey();
      if (key === '') return;
      const workers = control.store.view((tx) => tx.list('node')).filter(({ role }) => role === NodeRole.WORKER);
      this.world.unlockKeys.set(key, new Set(workers.map(({ id }) => id)));
      control.confirmUnlockKey(key);
    });
  }

  async #rotate(): Promise<void> {
    const { world } = this;
    if (this.#isRotating) return;
    this.#isRotating = true;
    const request: Request<unknown> = async (control, call) => {
      const { spec, meta } = control.cluster();
      const next = clone(ClusterSpecSchema, spec as ClusterSpec);
      next.caConfig ??= create(CAConfigSchema);
      call.sets('rotation', String(++next.caConfig.forceRotate));
      const unchanged = { workerToken: false, managerToken: false, unlockKey: false };
      return control.updateCluster(meta?.version?.index ?? 0n, next, unchanged).catch((error: unknown) => {
        // As in Docker, a user reads again if the cluster has changed while the new key was made.
        if (control.cluster().meta?.version?.index === meta?.version?.index) throw error;
        return request(control, call);
      });
    };
    while ((await this.ask('swarm ca --rotate', request)) && world.dice.chance(0.5))
      await sleep(world.dice.span(5, 10_000));
    const wrong = (): Finding => this.#cluster?.rootCa?.rootRotation && 'the root is still being rotated';
    await this.expect(wrong, 20_000, needs(...world.hosts));
    this.#isRotating = false;
  }
}
