/** Creates the containerd task of a container, changes its limits, and finds it again after a restart of the daemon. */
import { setTimeout as sleep } from 'node:timers/promises';
import { create, toBinary } from '@bufbuild/protobuf';
import { ConnectError } from '@connectrpc/connect';
import { invalid } from '../../../base/index.ts';
import { fromContainerd, unlessNotFound } from '../../containerd/client.ts';
import { OptionsSchema } from '../../containerd/gen/runc_pb.js';
import { type Process, Status } from '../../containerd/gen/task_types_pb.js';
import { ownShim, type Shim } from '../../containerd/shim-groups.ts';
import { withinEntryTime } from '../../containerd/stuck-entry.ts';
import { hostAppArmor } from '../confinement/apparmor.ts';
import { type Context, cgroupOf } from '../context.ts';
import { type ContainerDefaults, stockRuntime } from '../defaults.ts';
import { MountSources } from '../mounts/sources.ts';
import { grantRealtime } from '../oci/kernel-limits.ts';
import { isThrottled, resourcesOf } from '../oci/resources.ts';
import { appArmorProfileOf } from '../oci/security.ts';
import type { FifoPaths } from '../process/fifos.ts';
import { requireTag } from '../process/log-tag.ts';
import type { ContainerRecord } from '../state.ts';
import type { HostConfig } from '../types.ts';
import { writeSpec } from './prepare.ts';

const resourcesType = 'types.containerd.io/opencontainers/runtime-spec/1/LinuxResources';
/** Pause before asking an unresponsive shim again, in milliseconds. */
const findIntervalMs = 200;
/**
 * Time for containerd to remove a task whose client has died: twice its timeout for a shim, plus runc's time. In
 * milliseconds.
 */
const leftoversMs = 12_000;
/** Errors of containerd 1.6 while the old task's bundle still exists, or disappears just now. */
const leftoverText = /failed to start shim: .*: (file exists|no such file or directory)/;

/**
 * Creates the task, in a shared shim if possible.
 * @param save stores the record, which names the shim before each attempt.
 */
export async function createTask(
  context: Context,
  record: ContainerRecord,
  fifos: FifoPaths,
  save: () => Promise<void>,
): Promise<void> {
  const { containerd, shims, closed, logger } = context;
  requireTag(record);
  record.appArmorProfile = await hostAppArmor.profileFor(appArmorProfileOf(record.hostConfig));
  await using sources = await MountSources.open(context, record);
  const start = async (shim: Shim): Promise<void> => {
    record.shim = shim.leader;
    record.starting = true;
    await save();
    await writeSpec(context, record, shim, sources);
    const rootfs = [...(await context.roots.of(record.id))];
    const options = runtimeOptions(record, context.defaults());
    const request = { containerId: record.id, rootfs, terminal: record.config.Tty, ...fifos, ...options };
    const entering = afterLeftovers(() => containerd.tasks.create(request), closed);
    await (mayBlockShim(record) ? entering : withinEntryTime(record.id, entering, logger));
  };
  if (mayBlockShim(record)) await start(ownShim(record.id));
  else await shims.join(record.id, start, closed);
}

/** @returns the name of the OCI runtime's program, where it is not runc. @throws SkeinError InvalidArgument. */
function runtimeOptions(
  { hostConfig }: ContainerRecord,
  { runtimes }: ContainerDefaults,
): { options?: { typeUrl: string; value: Uint8Array } } {
  const { Runtime = stockRuntime } = hostConfig;
  if (Runtime === stockRuntime) return {};
  const binaryName = runtimes[Runtime];
  if (binaryName === undefined)
    throw invalid(`unknown or invalid runtime name: ${Runtime}: add it to runtimes in daemon.json`);
  const value = toBinary(OptionsSchema, create(OptionsSchema, { binaryName }));
  return { options: { typeUrl: OptionsSchema.typeName, value } };
}

/**
 * A shim does nothing else while it creates a container or starts a process in one. That is slow for a container with a CPU
 * limit, and never ends if a mount's server is dead.
 */
export function mayBlockShim({ hostConfig, mountPoints }: ContainerRecord): boolean {
  return isThrottled(hostConfig) || mountPoints.some(({ Type }) => Type !== 'tmpfs');
}

/** Retries while containerd still cleans up a start that a dead daemon left unfinished. */
async function afterLeftovers<T>(create: () => Promise<T>, signal: AbortSignal): Promise<T> {
  const deadline = performance.now() + leftoversMs;
  for (;;) {
    try {
      return await create();
    } catch (error) {
      const isLeft = error instanceof ConnectError && leftoverText.test(error.rawMessage);
      if (!isLeft || performance.now() > deadline) throw error;
      await sleep(findIntervalMs, undefined, { signal });
    }
  }
}

/**
 * @param deadline by `performance.now()`. An unresponsive shim is asked again until then.
 * @returns undefined if there is no task. The status is UNKNOWN if the shim does not answer and the container was running.
 */
export async function findTask(
  { containerd, closed }: Context,
  { id, state }: ContainerRecord,
  deadline: number,
): Promise<Process | undefined> {
  for (;;) {
    const task = await unlessNotFound(containerd.tasks.get({ containerId: id }));
    if (task?.process?.status !== Status.UNKNOWN) return task?.process;
    if (performance.now() >= deadline) return state.Running ? task.process : undefined;
    await sleep(findIntervalMs, undefined, { signal: closed });
  }
}

/** Changes the limits of a running task. */
export async function applyLimits(context: Context, record: ContainerRecord, limits: HostConfig): Promise<void> {
  await grantRealtime(cgroupOf(context, record), limits);
  const resources = { typeUrl: resourcesType, value: Buffer.from(JSON.stringify(resourcesOf(limits, context.kernel))) };
  await context.containerd.tasks.update({ containerId: record.id, resources }).catch((error: unknown) => {
    throw fromContainerd(error);
  });
}
