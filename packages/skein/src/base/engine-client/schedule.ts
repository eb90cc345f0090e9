/** Clients recognise scheduled jobs with these helpers. */
import { CommandError } from '../command-error.ts';
import type { Service } from '../engine-api/index.ts';
import { skeinLabels } from '../labels/index.ts';

export const scheduleLabel = skeinLabels.schedule.key;

export const hasSchedule = (spec: Service['Spec']): boolean => spec?.Labels?.[scheduleLabel] !== undefined;

/** @returns whether the latest update has asked for a run. */
export const isForced = ({ Spec, PreviousSpec }: Service): boolean =>
  PreviousSpec != null &&
  BigInt(Spec?.TaskTemplate?.ForceUpdate ?? 0) > BigInt(PreviousSpec.TaskTemplate?.ForceUpdate ?? 0);

/** A dockerd stores the label like any other. @throws CommandError */
export function requireSchedule({ Spec, JobStatus, ScheduleStatus }: Service): void {
  if (!JobStatus || ScheduleStatus || !hasSchedule(Spec)) return;
  throw new CommandError(
    `the manager ignores the label ${scheduleLabel} of ${Spec?.Name}, and runs the job only now: check the label, and run this version of Skein on all managers`,
  );
}
