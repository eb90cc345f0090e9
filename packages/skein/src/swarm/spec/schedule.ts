/** The labels that run a job at fixed times. */
import { Cron } from 'croner';
import { didYouMean, errorText, printable } from '../../base/index.ts';
import { invalidLabel, quoted, skeinLabels } from '../../base/labels/index.ts';
import type { ServiceSpec } from '../../base/swarmkit/gen/specs_pb.js';

const scheduleLabel = skeinLabels.schedule.key;
const timeZoneLabel = skeinLabels.timeZone.key;

/** A run that begins later than this was missed. A clock that differs by more is wrong. */
export const scheduleToleranceMs = 60_000;
const longestExpression = 256;
const example = 'write minute, hour, day, month and weekday, such as "30 3 * * *"';
const zoneRemedy = 'use a name from "timedatectl list-timezones", such as Europe/Berlin';
/** Node knows these abbreviations with only one of their meanings: its BST is in Bangladesh. */
const ambiguousZones = ['ACT', 'ART', 'AST', 'BST', 'CST', 'ECT', 'IST', 'NST', 'SST'];

export interface Schedule {
  readonly expression: string;
  readonly timeZone: string;
}

/** @returns what the labels ask for, which may be invalid. */
export function scheduleOf(spec: ServiceSpec | undefined): Schedule | undefined {
  const { [scheduleLabel]: expression, [timeZoneLabel]: timeZone = 'UTC' } = spec?.annotations?.labels ?? {};
  return expression === undefined ? undefined : { expression, timeZone };
}

const fieldsOf = (expression: string): string[] => expression.trim().split(/\s+/);

/** @returns the first due time after `time`, in ms since the epoch. @throws Error if the schedule is invalid. */
export function dueAfter({ expression, timeZone }: Schedule, time: number): number {
  // With this rule, a change to summer time delays a list of hours, as in Debian's cron, and does not skip it.
  const rules = { mode: '5-or-6-parts', fixedTimeRule: 'no-wildcard' } as const;
  // crontab(5): either of the two day fields is enough, unless one begins with a star.
  const [day = '', , weekday = ''] = fieldsOf(expression).slice(-3);
  const domAndDow = [day, weekday].some((field) => field.startsWith('*/'));
  const cron = new Cron(expression.trim(), { ...rules, timezone: timeZone, domAndDow });
  const due = cron.nextRun(new Date(time));
  if (due === null) throw new Error('no such date exists');
  return due.getTime();
}

export function scheduleProblems(spec: ServiceSpec): string[] {
  const schedule = scheduleOf(spec);
  if (schedule === undefined) {
    const zone = spec.annotations?.labels[timeZoneLabel];
    const why = `has no effect without a schedule: add the label ${scheduleLabel}, or remove this one`;
    return zone === undefined ? [] : [invalidLabel(timeZoneLabel, `${quoted(zone)} ${why}`)];
  }
  const { expression, timeZone } = schedule;
  const invalid = (why: string): string[] => [invalidLabel(scheduleLabel, `${quoted(expression)} ${why}`)];
  if (spec.mode.case !== 'replicatedJob' && spec.mode.case !== 'globalJob')
    return invalid('needs a job: create the service with the mode replicated-job or global-job');
  if (!isTimeZone(timeZone)) return [unknownTimeZone(timeZone)];
  if (expression.length > longestExpression) return invalid(`is too long: use at most ${longestExpression} characters`);
  // The parser takes a text with a colon for a single date.
  if (expression.includes(':')) return invalid(`is not a cron expression: ${example}`);
  try {
    // Without a year, an expression that is due once is due again and again.
    dueAfter(schedule, 0);
    return [];
  } catch (error) {
    return invalid(`is not a valid schedule (${reasonOf(error)}): ${example}`);
  }
}

/** @returns why a valid schedule may not mean what its author thinks. Those that an earlier release has stored keep running. */
export function scheduleDoubts(spec: ServiceSpec): string[] {
  const { expression = '', timeZone = '' } = scheduleOf(spec) ?? {};
  if (ambiguousZones.includes(timeZone.toUpperCase()))
    return [invalidLabel(timeZoneLabel, `${quoted(timeZone)} stands for several time zones: ${zoneRemedy}`)];
  // Quartz and AWS allow `?` only for the day and the weekday. The sixth field of AWS is the year.
  const isMisplaced = fieldsOf(expression)
    .reverse()
    .some((field, index) => field.includes('?') && index !== 0 && index !== 2);
  return isMisplaced ? [invalidLabel(scheduleLabel, `${quoted(expression)} has a "?" that is no day: ${example}`)] : [];
}

function reasonOf(error: unknown): string {
  const text = errorText(error).replace(/^CronPattern: |\.$/g, '');
  // The parser's own words offer a seventh field, the year.
  return /\bparts\b/.test(text) ? 'it needs five fields, or six with seconds first' : printable(text);
}

function isTimeZone(timeZone: string): boolean {
  try {
    new Intl.DateTimeFormat('en', { timeZone });
    return true;
  } catch (error) {
    if (error instanceof RangeError) return false;
    throw error;
  }
}

function unknownTimeZone(zone: string): string {
  const suggestion = didYouMean(zone.slice(0, 80), Intl.supportedValuesOf('timeZone'));
  return invalidLabel(timeZoneLabel, `unknown time zone ${quoted(zone)}${suggestion}: ${zoneRemedy}`);
}
