/** Containers and volumes, for the product's executor. A container's image says how it behaves. */
import { SkeinError, unlessAborted } from '../../../packages/skein/src/base/index.ts';
import { partOf } from '../../../packages/skein/src/base/testing.ts';
import type { OpenPort } from '../../../packages/skein/src/net/sandbox/index.ts';
import type {
  ContainerCreate,
  ContainerRuntime,
  ContainerState,
  Images,
  Volume,
  Volumes,
} from '../../../packages/skein/src/runtime/container/types.ts';
import { missingImage, plugin, pluginVolume, slowestStartMs } from '../application.ts';
import { currentProcess } from '../platform/process.ts';
import { type Container, inert, ownKernel } from './kernel.ts';
import { NetworkNamespace } from './netlink.ts';

function find(id: string): Container {
  const container = ownKernel().containers.get(id);
  if (container === undefined) throw new SkeinError('NotFound', `No such container: ${id}`);
  return container;
}

/** Calls to containerd take time, and the daemon may die meanwhile. */
function slowly<T>(longestMs: number, work: () => T): Promise<T> {
  const process = currentProcess();
  return process.later(process.scheduler.dice.span(5, longestMs), work);
}

function create({ id, name, config, hostConfig, networkNamespace }: ContainerCreate): void {
  const [kernel, labels] = [ownKernel(), config.Labels ?? {}];
  const volumes = hostConfig.Mounts.map(({ Source }) => Source ?? '').filter((each) => each !== pluginVolume);
  for (const volume of volumes)
    if (!kernel.volumes.volumes.has(volume)) kernel.volumes.volumes.set(volume, { writes: [] });
  kernel.containers.set(id, {
    ...{ id, name, labels, volumes, kernel },
    taskId: labels['com.docker.swarm.task.id'] ?? '',
    service: labels['com.docker.swarm.service.name'] ?? '',
    image: config.Image ?? '',
    namespacePath: networkNamespace,
    namespace: undefined,
    state: 'created',
    health: config.Healthcheck ? 'starting' : undefined,
    exitCode: 0,
    startedAt: '',
    hasListened: false,
    onExit: new Set(),
  });
}

function start(container: Container): void {
  const { kernel, image, taskId, volumes } = container;
  const { scheduler } = kernel.machine;
  if (container.state !== 'created') throw new SkeinError('Conflict', `${container.name} is ${container.state}`);
  container.namespace = NetworkNamespace.open(container.namespacePath);
  container.state = 'running';
  container.startedAt = new Date().toISOString();
  kernel.volumes.containers.set(taskId, volumes);
  const afterMs = scheduler.dice.span(100, 5_000);
  if (image.startsWith('broken')) scheduler.after(afterMs, () => kernel.exit(container, 1));
  else if (image.startsWith('job')) scheduler.after(4 * afterMs, () => kernel.exit(container, 0));
  else if (container.health) scheduler.after(afterMs, () => Object.assign(container, { health: 'healthy' }));
  const loadMs = scheduler.dice.span(100, slowestStartMs);
  if (image === 'site') container.hasListened = true;
  else if (image.startsWith('site')) scheduler.after(loadMs, () => Object.assign(container, { hasListened: true }));
  else if (image.startsWith('crashing')) scheduler.after(loadMs, () => kernel.exit(container, 1));
  for (const observer of kernel.observers) observer.started?.(container);
}

function exited(container: Container): Promise<void> {
  const process = currentProcess();
  return new Promise((resolve) => {
    if (container.state === 'running') container.onExit.add(() => process.after(1, resolve));
    else resolve();
  });
}

async function stop(container: Container): Promise<void> {
  const { kernel } = container;
  if (container.state !== 'running') return;
  for (const observer of kernel.observers) observer.stopping?.(container);
  kernel.machine.scheduler.after(kernel.machine.scheduler.dice.span(5, 3_000), () => kernel.exit(container, 143));
  await exited(container);
}

const volumes = partOf<Volumes>({
  users: (name) =>
    [...ownKernel().containers.values()].flatMap(({ id, volumes }) => (volumes.includes(name) ? id : [])),
  // Only a slot's anonymous volumes are looked for in the list, and no simulated image has one.
  list: async () => [],
  pluginStates: async () => [{ name: plugin, scope: 'global', isFaulty: false, isMissing: false }],
  disks: inert<Volumes['disks']>(),
  removals: () => ownKernel().volumes.disk.removals,
  async identify(name, decide) {
    const { volumes: node } = ownKernel();
    const copy = node.volumes.get(name);
    const change = await decide(copy && partOf<Volume>({ Name: name, Driver: 'local' }), copy?.identity);
    ownKernel();
    if (change === 'set aside') node.setAside(name);
    else if (copy && change) copy.identity = change;
  },
});

/** Only updates bring large images, and those that the registry lacks. */
const images = inert<Images>({
  exchange: partOf<Images['exchange']>({ describe: async () => undefined }),
  async find(name) {
    if (!ownKernel().images.has(name)) throw new SkeinError('NotFound', `No such image: ${name}`);
    return name;
  },
  async *pull(reference, { signal = new AbortController().signal }) {
    const [kernel, name] = [ownKernel(), reference.replace(/:latest$/, '')];
    const isLarge = name.includes(':') && !kernel.images.has(name) && currentProcess().scheduler.dice.chance(0.3);
    for (let left = isLarge ? 4 : 1; left > 0; left--) {
      yield { status: 'Downloading', id: 'layer', progressDetail: { current: 4 - left, total: 4 } };
      await unlessAborted(
        slowly(3_000, () => {}),
        signal,
      );
    }
    if (name.startsWith(missingImage)) throw new SkeinError('NotFound', `manifest for ${name} not found`);
    const withheld = kernel.withheld.get(name);
    if (withheld) {
      withheld.pulls++;
      throw new SkeinError('Unavailable', 'the registry answers with status 503');
    }
    kernel.images.add(name);
  },
});

export const runtime = inert<ContainerRuntime>({
  volumes,
  images,
  find: (id) => find(id).id,
  state(id) {
    const { state, health, exitCode: ExitCode, startedAt: StartedAt } = find(id);
    const Health = health && partOf<NonNullable<ContainerState['Health']>>({ Status: health });
    return partOf<ContainerState>({ Status: state, Running: state === 'running', Pid: 0, ExitCode, StartedAt, Health });
  },
  running: () => ownKernel().running(),
  inspect: async () => partOf<Awaited<ReturnType<ContainerRuntime['inspect']>>>({ Mounts: [] }),
  async reachMounts(id, mounts) {
    if (!mounts.some(({ Source }) => Source === pluginVolume)) return;
    const kernel = ownKernel();
    for (const observer of kernel.observers) observer.mountsPluginVolume?.(kernel);
    kernel.pluginHolders.add(id);
    await slowly(2_000, () => {});
  },
  async releaseMounts(id) {
    if (!ownKernel().pluginHolders.has(id)) return;
    if (currentProcess().scheduler.dice.chance(0.3)) throw new SkeinError('Unavailable', 'the plugin is busy');
    await slowly(10_000, () => ownKernel().pluginHolders.delete(id));
  },
  create: (spec) => slowly(300, () => create(spec)),
  start: (id) => slowly(1_000, () => start(find(id))).then(() => slowly(100, () => {})),
  stop: async (id) => stop(find(id)),
  async wait(id, _condition, signal) {
    const container = find(id);
    await unlessAborted(exited(container), signal ?? new AbortController().signal);
    return { exitCode: container.exitCode, error: '' };
  },
  async remove(id) {
    await stop(find(id));
    ownKernel().pluginHolders.delete(id);
    await slowly(300, () => ownKernel().containers.delete(id));
  },
  evidence: () => Promise.reject(new SkeinError('NotFound', 'simulated containers print nothing')),
});

export const portsIn = (path: string): OpenPort[] =>
  ownKernel()
    .running()
    .filter(({ namespacePath, hasListened }) => namespacePath === path && hasListened)
    .map(() => ({ port: 8080, protocol: 'tcp', reach: 'all', inodes: [] }));
