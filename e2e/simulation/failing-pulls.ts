/**
 * Failing pulls meet a cause of replacement. Each meeting has a service of its own, whose tasks run on one host. The registry then
 * withholds the image that their successors need.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { NodeSpec_Availability } from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { Mount_Type, TaskState } from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { setImage } from '../../packages/skein/src/swarm/manager/testing/cluster.ts';
import { containerOf } from '../../packages/skein/src/swarm/manager/testing/volume-specs.ts';
import { specOf, tieTo } from './application.ts';
import { hit } from './faults.ts';
import type { Host } from './host.ts';
import { activate, drain, fromLeader, needsOthers, rebalance } from './planned-work.ts';
import { type Excuse, needs, type User } from './user.ts';
import { type Cause, type Finding, meetingWith } from './verdicts.ts';
import type { World } from './world.ts';

class Meeting {
  readonly #user: User;
  readonly #world: World;
  readonly #host: Host;
  readonly #cause: Cause;
  readonly #name: string;
  /** A second replica keeps the leader from ordering a spare image. So does a volume. */
  readonly #replicas: number;
  readonly #images: readonly [first: string, second: string];

  readonly #causes: Record<Cause, () => Promise<unknown>> = {
    update: () => this.#update(this.#images[1]),
    rollback: () => this.#user.updateService('rollback', this.#name),
    'drain by command': () => drain(this.#user, this.#host, 'failed'),
    'drain by availability': async () => {
      using _drained = this.#host.trouble('drained');
      await this.#user.updateNode('drain', this.#host, { availability: NodeSpec_Availability.DRAIN });
      await this.#wait();
      await activate(this.#user, this.#host);
    },
    shutdown: async () => {
      // A fault excuses commands again.
      const { isGentle } = this.#world;
      this.#world.isGentle = false;
      await hit(this.#world, 'shutdown', this.#host, 1_000);
      await sleep(15_000);
      this.#world.isGentle = isGentle;
    },
    rebalancing: () => rebalance(this.#user, this.#name, 'failed'),
    move: () => this.#move(),
    restart: async () => {
      for (const container of this.#world.running(this.#name).slice(0, 1)) container.kernel.exit(container, 1);
      await this.#user.expect(() => this.#wrong(), 30_000, this.#needsHost);
    },
  };

  constructor(user: User, host: Host, cause: Cause) {
    [this.#user, this.#world, this.#host, this.#cause] = [user, user.world, host, cause];
    this.#name = `rare${user.world.nextNumber()}`;
    this.#replicas = cause === 'move' ? 1 : 2;
    this.#images = [`${this.#name}:1`, `${this.#name}:2`];
  }

  async play(): Promise<void> {
    const [world, user, cause] = [this.#world, this.#user, this.#cause];
    if (await this.#prepare()) {
      const image = this.#images[cause === 'update' ? 1 : 0];
      // With these two, the tasks end whatever becomes of their successors.
      const kept = cause === 'shutdown' || cause === 'restart' ? [] : world.running(this.#name);
      for (const { taskId } of kept) world.irreplaceable.add(taskId);
      const failures = world.hosts.map(({ kernel }) => {
        const failure = { pulls: 0 };
        kernel.withheld.set(image, failure);
        return failure;
      });
      world.history.note(`the registry withholds ${image}`);
      await this.#causes[cause]();
      await this.#wait();
      if (failures.some(({ pulls }) => pulls > 0)) world.count(meetingWith(cause));
      for (const { taskId } of kept) if (world.irreplaceable.delete(taskId)) world.judge('images', false);
      for (const { kernel } of world.hosts) kernel.withheld.delete(image);
      world.history.note(`the registry has ${image} again`);
      await user.expect(() => this.#wrong(), 90_000, needsOthers(world));
    }
    await user.insist(() => user.removeService(this.#name));
  }

  /** @returns false if faults or other commands have prevented that only this host has the image. */
  async #prepare(): Promise<boolean> {
    const [world, user, cause, [first, second]] = [this.#world, this.#user, this.#cause, this.#images];
    const mounts = cause === 'move' ? [{ type: Mount_Type.VOLUME, source: this.#name, target: '/data' }] : [];
    const container = { image: first, mounts };
    // With `start-first`, a rebalancing that ignored the pull would stop no task.
    const startsFirst = world.dice.chance(0.5) && cause !== 'rebalancing';
    const spec = specOf(this.#name, this.#replicas, { container, startsFirst });
    tieTo(spec, this.#host);
    const runs = async (image: string): Promise<boolean> => !(await world.until(() => this.#wrong(image), 60_000));
    if (!(await user.createService(spec)) || !(await runs(first))) return false;
    if (cause === 'rollback') {
      if (!(await this.#update(second)) || !(await runs(second))) return false;
      // The user prunes it.
      this.#host.kernel.images.delete(first);
    } else if (cause !== 'update' && cause !== 'restart')
      if (!(await user.updateService('update --constraint-rm', this.#name, tieTo)) || !(await runs(first)))
        return false;
    return world.hosts.every((host) => host === this.#host || !host.kernel.images.has(first));
  }

  /** @param image by default any. */
  #wrong(image?: string): Finding {
    const world = this.#world;
    const { tasks = [], status } =
      world.read((tx) => {
        const service = tx.findByName('service', this.#name);
        const all = tx.tasksByService(service?.id ?? '');
        return {
          tasks: all.filter(({ desiredState }) => desiredState <= TaskState.RUNNING),
          status: service?.updateStatus,
        };
      }) ?? {};
    if (image && status && !status.completedAt) return `${this.#name} is being updated`;
    const running = world.running(this.#name).map(({ taskId }) => taskId);
    const good = tasks.filter(
      ({ id, spec, status }) =>
        running.includes(id) &&
        status?.state === TaskState.RUNNING &&
        (image ?? containerOf(spec).image) === containerOf(spec).image,
    );
    const isWhole = good.length === this.#replicas && tasks.length === good.length;
    return !isWhole && `${this.#name} runs ${good.length} of ${this.#replicas} tasks, and wants ${tasks.length}`;
  }

  readonly #needsHost: Excuse = (withinMs) => needs(this.#host)(withinMs);

  #update(image: string): Promise<unknown> {
    return this.#user.updateService(`update --image ${image}`, this.#name, (spec) => setImage(spec, image));
  }

  async #move(): Promise<void> {
    const [world, user, excuse] = [this.#world, this.#user, needsOthers(this.#world)];
    const target = world.dice.pick(world.hosts.filter((host) => host !== this.#host));
    const request = { Volume: this.#name, Node: target?.nodeId ?? '', From: '' };
    const what = `volume move ${this.#name} ${target?.name}`;
    const begun = await user.ask(what, ({ volumes }, { signal }) => volumes.startMove(request, signal), excuse);
    const wrong = (): Finding => {
      const { Phase, Error: error } = fromLeader(world, ({ volumes }) => volumes.move(begun?.result ?? '')) ?? {};
      return Phase !== 'failed' && `the move of ${this.#name} is in the phase "${Phase}": ${error}`;
    };
    if (begun) await user.expect(wrong, 40_000, excuse);
  }

  /** Long enough for the slowest pull. */
  #wait(): Promise<void> {
    return sleep(this.#world.dice.between(13_000, 25_000));
  }
}

/** Nothing else may be asked of that host meanwhile. */
export const meetFailingPulls = (user: User, host: Host, cause: Cause): Promise<void> =>
  new Meeting(user, host, cause).play();
