/** Keeps the files of a task whose volume has stayed empty while it wrote its data elsewhere. */
import { join } from 'node:path';
import { bytesOf, outlasts } from '../../base/containers/rescue.ts';
import { type Rescue, rescueLabelShape } from '../../base/containers/rescue-facts.ts';
import { ifCode, KeyedQueue, type Logger, newHexId } from '../../base/index.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import { stackLabel } from '../../base/policy/index.ts';
import { isScratch, transientArrival, userFiles } from '../../runtime/container/index.ts';
import type { ContainerInspect, ContainerRuntime, Volume } from '../../runtime/container/types.ts';
import { cacheLabel } from '../../swarm/spec/index.ts';
import { type TaskRescues, taskLabel } from '../executor/index.ts';
import { flush } from './executables.ts';

const rescuedLabel = skeinLabels.rescued.key;
/** A slot gets a further volume only below both limits, or for a task that outlasts the others. */
const limits = { volumes: 5, shareOfFreeSpace: 0.1 };
/** A silent mount must not hold up the end of a task. In milliseconds. */
const patienceMs = 2_000;

type RescueRuntime = Pick<ContainerRuntime, 'volumes' | 'files' | 'inspect' | 'list' | 'running'>;

/** `isSure` is false if the mount could not be read. Only the files of a database server count then. */
type EmptyMount = Rescue['empty'] & { readonly isSure: boolean };

export class Rescues implements TaskRescues {
  readonly #runtime: RescueRuntime;
  readonly #logger: Logger;
  /** By slot. */
  readonly #turns = new KeyedQueue();
  /** Running containers whose mounts all have files. The lists skip them. BOUNDED by the running containers. */
  #filled = new Set<string>();

  constructor(runtime: RescueRuntime, logger: Logger) {
    this.#runtime = runtime;
    this.#logger = logger;
  }

  async prepare(id: string): Promise<(signal: AbortSignal) => Promise<void>> {
    const container = await this.#runtime.inspect(id);
    const empty = container.State.Status === 'created' ? undefined : await this.#emptyMount(container);
    return async (signal) => {
      if (empty) await this.#turns.run(slotOf(container), () => this.#keep(id, empty, signal));
    };
  }

  /** @returns the volumes, and those that running tasks would leave. @param service by default all. */
  async list(service?: string): Promise<Rescue[]> {
    const running = (await this.#runtime.list()).filter(({ State }) => State.Running);
    this.#filled = this.#filled.intersection(new Set(running.map(({ Id }) => Id)));
    const isAsked = (name: string | undefined): boolean => name !== undefined && name === (service ?? name);
    const tasks = running.filter(
      ({ Id, Config }) => !this.#filled.has(Id) && isAsked(Config.Labels[taskLabel.serviceName]),
    );
    const mounts = await Promise.all(tasks.map((task) => this.#emptyMount(task)));
    const found = (await this.#kept()).filter((each) => isAsked(each.service));
    for (const [index, task] of tasks.entries()) {
      const empty = mounts[index];
      if (!empty) this.#filled.add(task.Id);
      // The task may be removed meanwhile.
      const rescue = empty && (await this.#judge(task, empty).catch(ifCode('NotFound', 'ENOENT')));
      if (rescue) found.push(rescue);
    }
    return found;
  }

  async #keep(id: string, empty: EmptyMount, signal: AbortSignal): Promise<void> {
    const { volumes, files } = this.#runtime;
    const container = await this.#runtime.inspect(id);
    const rescue = await this.#judge(container, empty);
    if (!rescue) return;
    const { volume, state, places } = rescue;
    const earlier = await volumes.inspect(volume).catch(ifCode('NotFound'));
    if (earlier?.Labels?.[rescuedLabel] === undefined) {
      if (state === 'due') await this.#install(container, rescue, signal);
      const outcome = state === 'due' ? 'kept them in a volume' : 'its slot has too many volumes to keep them';
      this.#logger.warn({ task: rescue.container, volume, places }, `a task wrote files beside its volume: ${outcome}`);
    }
    // Otherwise the task's removal would bring back a volume that the user has removed.
    await files.dismissData(id);
  }

  async #install({ Id, Config }: ContainerInspect, rescue: Rescue, signal: AbortSignal): Promise<void> {
    const { volumes, files } = this.#runtime;
    const { volume: name } = rescue;
    const arrival = transientArrival + newHexId();
    try {
      const directory = await volumes.arrivals.open(arrival, name);
      await files.saveLayer(Id, rescue.places, directory, signal);
      await flush(directory, signal);
      const stack = Config.Labels[stackLabel];
      const labels = {
        [rescuedLabel]: JSON.stringify(rescueLabelShape.parse(rescue)),
        ...(stack && { [stackLabel]: stack }),
      };
      // A successor that mounts the volume has created it empty, while it waited for this task's end.
      const origin = { labels, createdAt: new Date().toISOString(), identity: volumes.identityOf(name) };
      await volumes.install(arrival, name, origin, async () => {
        const earlier = await volumes.inspect(name).catch(ifCode('NotFound'));
        return earlier && !(await userFiles.isEmpty(earlier.Mountpoint)) ? 'set aside' : undefined;
      });
    } finally {
      await volumes.arrivals.discard(arrival);
    }
  }

  async #judge(container: ContainerInspect, { isSure, ...empty }: EmptyMount): Promise<Rescue | undefined> {
    const { Id, Name, Config, State } = container;
    const places = await this.#runtime.files.findData(Id);
    if (!places.some(({ isServer }) => isSure || isServer)) return undefined;
    const [slot, startedAt] = [slotOf(container), Date.parse(State.StartedAt)];
    const ranMs = (State.Running ? Date.now() : Date.parse(State.FinishedAt)) - startedAt;
    const kept = (await this.#kept()).filter((each) => each.slot === slot);
    const bytes = [{ places }, ...kept].reduce((sum, each) => sum + bytesOf(each), 0);
    const hasRoom =
      kept.length < limits.volumes &&
      bytes < limits.shareOfFreeSpace * (await this.#runtime.volumes.arrivals.freeBytes());
    return {
      service: Config.Labels[taskLabel.serviceName] ?? '',
      slot,
      container: Name.slice(1),
      isOfStack: stackLabel in Config.Labels,
      empty,
      places,
      startedAt,
      ranMs,
      volume: `${slot}.rescued-${Config.Labels[taskLabel.taskId]?.slice(0, 8)}`,
      state: hasRoom || outlasts({ ranMs }, kept) ? 'due' : 'excess',
    };
  }

  async #kept(): Promise<Rescue[]> {
    const { volumes } = this.#runtime;
    const running = this.#runtime.running();
    return (await volumes.list()).flatMap((volume): Rescue | [] => {
      const facts = factsOf(volume);
      if (!facts || volumes.identityOf(volume.Name)?.successor) return [];
      const users = volumes.users(volume.Name);
      // The stopped containers of former tasks count only while the service has no other.
      const tasks = running.filter(({ labels }) => labels[taskLabel.serviceName] === facts.service);
      const isMounted = running.some(({ id }) => users.includes(id)) || (users.length > 0 && tasks.length === 0);
      return { ...facts, volume: volume.Name, state: isMounted ? 'mounted' : 'kept' };
    });
  }

  /** @returns a writable volume or directory of the host that the service names, and that has no files. */
  async #emptyMount({ given, State }: ContainerInspect): Promise<EmptyMount | undefined> {
    const found: EmptyMount[] = [];
    for (const { Type, Source: source, Target: target, ReadOnly, VolumeOptions } of given.hostConfig.Mounts) {
      if (!source || ReadOnly || (Type !== 'volume' && Type !== 'bind') || isScratch(target)) continue;
      const volume =
        Type === 'volume' ? await this.#runtime.volumes.inspect(source).catch(ifCode('NotFound')) : undefined;
      if ((Type === 'volume' && !volume) || volume?.Labels?.[cacheLabel] === 'true') continue;
      const isUnmounted = volume && (volume.Options || volume.Driver !== 'local') && !State.Running;
      const path = join(volume?.Mountpoint ?? source, VolumeOptions?.Subpath ?? '');
      const isUnused = isUnmounted ? undefined : await userFiles.isUnused(path, patienceMs).catch(() => undefined);
      if (isUnused !== false) found.push({ source, target, isSure: isUnused === true });
    }
    return found.find(({ isSure }) => isSure) ?? found[0];
  }
}

const slotOf = ({ Config }: ContainerInspect): string =>
  (Config.Labels[taskLabel.taskName] ?? '').replace(/\.[^.]+$/, '');

/** A user can give a volume any label. */
function factsOf({ Labels }: Volume): ReturnType<typeof rescueLabelShape.parse> | undefined {
  const text = Labels?.[rescuedLabel];
  try {
    return text === undefined ? undefined : rescueLabelShape.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}
