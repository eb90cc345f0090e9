/** Whether a service's tasks end when they are told to. */
import { constants } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import { timestampMs } from '@bufbuild/protobuf/wkt';
import { processFile } from '../../base/host/processes.ts';
import type { Service, Task } from '../../base/swarmkit/gen/objects_pb.js';
import type { TaskSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { TaskState } from '../../base/swarmkit/gen/types_pb.js';
import type { KilledStopFacts } from '../model/task-facts.ts';

const killedExitCode = 137;
const defaultGraceSeconds = 10;
/** Whoever chooses a shorter grace period does not want to wait for the program. */
const leastGraceSeconds = 5;
const reportedMs = 24 * 3_600_000;

/** @returns the settings that decide how a task stops. A new image usually stops as the old one did. */
function stopSettingsOf(spec: TaskSpec | undefined) {
  if (spec?.runtime.case !== 'container') return undefined;
  const { command, args, init, stopSignal, stopGracePeriod } = spec.runtime.value;
  const graceSeconds = stopGracePeriod ? Number(stopGracePeriod.seconds) : defaultGraceSeconds;
  return { command, args, init, stopSignal, graceSeconds };
}

const endOf = ({ status }: Task): number => (status?.appliedAt ? timestampMs(status.appliedAt) : 0);

/** @returns undefined unless the last task that the managers stopped had to be killed, and the next one would be, too. */
export function killedStopOf(service: Service, tasks: readonly Task[], now: number): KilledStopFacts | undefined {
  const [last] = tasks
    .filter(({ status }) => status?.state === TaskState.SHUTDOWN && status.container?.containerId)
    .sort((left, right) => endOf(right) - endOf(left));
  if (last?.status?.container?.exitCode !== killedExitCode || now - endOf(last) > reportedMs) return undefined;
  const settings = stopSettingsOf(service.spec?.task);
  if (!settings || !isDeepStrictEqual(settings, stopSettingsOf(last.spec))) return undefined;
  const isMeant = settings.graceSeconds < leastGraceSeconds || /^((SIG)?KILL|9)$/i.test(settings.stopSignal);
  return isMeant ? undefined : { graceSeconds: settings.graceSeconds };
}

/**
 * The kernel gives the first process of a container only the signals that it has asked for (pid_namespaces(7)).
 * @returns whether it certainly has not asked for SIGTERM.
 */
export function isDeafToSigterm(pid: number): boolean {
  const [status, waitsIn] = [processFile(pid, 'status'), processFile(pid, 'wchan')];
  // An init has no handlers. It blocks its signals, except while it waits for them. '0' says nothing.
  if (!/^NSpid:.*\s1$/m.test(status) || ['', '0'].includes(waitsIn) || waitsIn.includes('sigtimedwait')) return false;
  const bit = 1n << BigInt(constants.signals.SIGTERM - 1);
  return [...status.matchAll(/^Sig(?:Cgt|Blk):\s+(\w+)/gm)].every(([, mask]) => (BigInt(`0x${mask}`) & bit) === 0n);
}
