import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import type { Labels } from '../../base/labels/index.ts';
import { ServiceSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { serviceLabelProblems } from './labels.ts';
import { dueAfter } from './schedule.ts';

function problems(labels: Labels, mode: 'globalJob' | 'global' = 'globalJob', container: Labels = {}): string {
  const task = { runtime: { case: 'container', value: { labels: container } } } as const;
  const spec = create(ServiceSpecSchema, { annotations: { labels }, mode: { case: mode, value: {} }, task });
  return serviceLabelProblems(spec).join('\n');
}

function dueTimes(expression: string, from: string, count: number): string[] {
  let time = Date.parse(from);
  return Array.from({ length: count }, () => {
    time = dueAfter({ expression, timeZone: 'Europe/Berlin' }, time);
    return new Date(time).toISOString().slice(5, 16);
  });
}

test('a mistake in a schedule is rejected with its value and a remedy', () => {
  for (const expression of ['30 3 * * *', ' @daily ', '*/5 * * * * *', '0 7 * * MON-fri', '0 0 29 2 *'])
    assert.equal(problems({ 'skein.schedule': expression }), '', expression);
  for (const expression of [
    '',
    '* * *',
    '61 * * * *',
    '@reboot',
    '0 0 30 2 *',
    '2090-01-01T00:00:00',
    '0 0 0 1 1 * 2090',
  ]) {
    const problem = problems({ 'skein.schedule': expression });
    assert.ok(problem.startsWith(`invalid label skein.schedule: "${expression}" is not`), problem);
    assert.match(problem, /such as "30 3 \* \* \*"$/);
  }
  const daily = { 'skein.schedule': '@daily' };
  assert.match(problems({ 'skein.schedule': `${'1,'.repeat(200)}1 * * * *` }), /is too long/);
  assert.match(problems({ ...daily, 'skein.schedule.timezone': 'Europe/Berln' }), /"Europe\/Berln".*Europe\/Berlin/);
  assert.match(problems({ ...daily, 'skein.schedule.timezone': '' }), /unknown time zone ""/);
  assert.match(problems({ 'skein.schedule.timezone': 'UTC' }), /"UTC" has no effect without a schedule/);
  assert.match(problems(daily, 'global'), /"@daily" needs a job: .*replicated-job/);
  assert.match(problems({}, 'globalJob', daily), /no effect on a container: use --label/);
  for (const key of ['skein.shedule', 'skein.schedule.tz', 'skein-schedule', 'skein.cron', 'skein.timezone'])
    assert.match(problems({ [key]: '@daily' }), /^unknown label .*skein\.schedule, skein\.schedule\.timezone/, key);
});

test('a fixed time is due once on the days when summer time begins and ends', () => {
  assert.deepEqual(dueTimes('30 2 * * *', '2027-03-27T12:00Z', 2), ['03-28T01:00', '03-29T00:30']);
  assert.deepEqual(dueTimes('30 2,14 * * *', '2027-03-27T20:00Z', 2), ['03-28T01:00', '03-28T12:30']);
  assert.deepEqual(dueTimes('30 2 * * *', '2027-10-30T12:00Z', 2), ['10-31T00:30', '11-01T01:30']);
  assert.deepEqual(dueTimes('30 2 * * *', '2027-10-31T01:10Z', 1), ['11-01T01:30']);
  assert.deepEqual(dueTimes('30 * * * *', '2027-10-31T00:00Z', 3), ['10-31T00:30', '10-31T01:30', '10-31T02:30']);
});

test('an accepted schedule is always due again, at a later time', async () => {
  const field = fc.constantFrom('*', '*', '*', '1', '2', '2', '30', '31', '*/7', '1-5', '2,3', 'L', '5#5', '?', 'x');
  const expression = fc.array(field, { minLength: 5, maxLength: 6 }).map((fields) => fields.join(' '));
  const zone = fc.constantFrom('UTC', 'Europe/Berlin', 'America/Nuuk', 'Australia/Lord_Howe');
  const changes = ['2027-03-28T01:00Z', '2027-10-31T01:00Z', '2027-04-03T15:00Z'].map(Date.parse);
  const around = fc.tuple(fc.constantFrom(...changes), fc.integer({ min: -7_200_000, max: 7_200_000 }));
  const property = fc.property(expression, zone, around, (expression, timeZone, [change, offset]) => {
    if (problems({ 'skein.schedule': expression, 'skein.schedule.timezone': timeZone }) !== '') return;
    assert.ok(dueAfter({ expression, timeZone }, change + offset) > change + offset);
  });
  await fc.assert(property, { numRuns: 500 });
});

test('what its author may mean differently is refused', () => {
  assert.match(problems({ 'skein.schedule': '@daily', 'skein.schedule.timezone': 'BST' }), /several time zones/);
  assert.match(problems({ 'skein.schedule': '0 12 * * ? *' }), /"\?" that is no day/);
  assert.equal(problems({ 'skein.schedule': '0 0 12 * * ?', 'skein.schedule.timezone': 'JST' }), '');
});

test('as in crontab(5), a day field that begins with a star makes both necessary', () => {
  assert.deepEqual(dueTimes('0 3 1-7 * */7', '2027-01-01T12:00Z', 2), ['01-03T02:00', '02-07T02:00']);
  assert.deepEqual(dueTimes('0 3 1-7 * 0', '2027-01-01T12:00Z', 2), ['01-02T02:00', '01-03T02:00']);
});
