/** A task does not start while a disk that had its files is not mounted. */
import { isSystemPath } from '../../base/host/system-path.ts';
import { errorText, type Logger, loadExisting } from '../../base/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { anonymousLabel, userFiles } from '../../runtime/container/index.ts';
import type { ContainerRuntime, Disks, MountSpec } from '../../runtime/container/types.ts';
import { TemporaryError } from '../../swarm/agent/types.ts';
import { taskLabel } from './names.ts';

/** A reader waits too: a backup of the bare mount point would succeed. @throws TemporaryError that says why the task waits. */
export async function checkDisks(task: Task, mounts: readonly MountSpec[], disks: Disks): Promise<void> {
  for (const name of namesOf(task, mounts)) {
    const absence = await disks.missing(name);
    if (absence === undefined) continue;
    if (!name.startsWith('/'))
      throw new TemporaryError(
        `volume ${name} on this node is missing: mount its disk, or start without data after "skein volume assign --empty ${name} NODE". ${absence}`,
      );
    if (!(await isRejected(task, mounts, name)))
      throw new TemporaryError(`path ${name} is missing on this node: mount its disk. ${absence}`);
  }
}

/** As with Docker, a task whose bind source does not exist fails, and its successor may find another node. */
async function isRejected(task: Task, mounts: readonly MountSpec[], path: string): Promise<boolean> {
  const isTied = task.expectedVolumes.some(({ volume }) => volume === path);
  const isCreated = mounts.some(({ Source, BindOptions }) => Source === path && BindOptions?.CreateMountpoint);
  return !isTied && !isCreated && (await userFiles.resolve(path)) === undefined;
}

/** For a task that is about to start. A path that it only reads has no data of the task. */
export async function noteDisks(task: Task, mounts: readonly MountSpec[], disks: Disks): Promise<void> {
  const withData = mounts.filter(({ Type, ReadOnly }) => Type === 'volume' || !ReadOnly);
  for (const name of namesOf(task, withData)) await disks.note(name);
}

/** Notes the disks of the data that an earlier daemon has left, which may have been of a release without notes. Never rejects. */
export async function notePresentDisks(
  runtime: Pick<ContainerRuntime, 'volumes' | 'running' | 'inspect'>,
  logger: Logger,
): Promise<void> {
  const warn = (name: string) => (error: unknown) =>
    void logger.warn({ name, error: errorText(error) }, 'cannot note which disk has the data');
  for (const name of (await presentNames(runtime).catch(warn('all'))) ?? [])
    await runtime.volumes.disks.note(name).catch(warn(name));
}

async function presentNames(runtime: Pick<ContainerRuntime, 'volumes' | 'running' | 'inspect'>): Promise<Set<string>> {
  const { volumes } = runtime;
  const ids = runtime.running().flatMap(({ id, labels }) => (taskLabel.taskId in labels ? id : []));
  const mounts = (await loadExisting(ids, (id) => runtime.inspect(id))).flatMap(({ Mounts }) => Mounts);
  const paths = mounts.flatMap(({ Type, RW, Source }) =>
    Type === 'bind' && RW && !isSystemPath(Source) ? Source : [],
  );
  const named = (await volumes.list()).filter(
    ({ Name, Labels }) => !(anonymousLabel in (Labels ?? {})) || volumes.identityOf(Name),
  );
  return new Set([...named.map(({ Name }) => Name), ...paths]);
}

/** Only the manager names the volumes that stand for anonymous ones. */
function namesOf(task: Task, mounts: readonly MountSpec[]): Set<string> {
  const sources = mounts.flatMap(({ Type, Source }) => (Type === 'bind' || Type === 'volume' ? (Source ?? []) : []));
  const expected = task.expectedVolumes.map(({ volume }) => volume);
  return new Set([...sources, ...expected].filter((name) => !isSystemPath(name)));
}
