/** Random schedules are due when Debian's cron runs them. cron gets a false clock, and namespaces of its own. */
import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import * as fc from 'fast-check';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { dueAfter } from '../../packages/skein/src/swarm/spec/schedule.ts';

const field = (least: number, most: number, names: string[] = []) => {
  const number = fc.integer({ min: least, max: most });
  const range = fc.tuple(number, number).map(([a, b]) => `${Math.min(a, b)}-${Math.max(a, b)}`);
  const step = fc.integer({ min: 1, max: 7 });
  const stepped = fc.tuple(fc.oneof(fc.constant('*'), range), step).map((parts) => parts.join('/'));
  const item = fc.oneof(number.map(String), range, stepped, fc.constantFrom('*', ...names));
  return fc.array(item, { minLength: 1, maxLength: 3 }).map(String);
};
const fields = [
  field(0, 59),
  field(0, 23),
  field(1, 31),
  field(1, 12, ['jan', 'MAR', 'feb-oct']),
  field(0, 7, ['sun', 'Mon', 'mon-fri', 'sun-wed']),
];
/** Stars let a schedule be due often enough. */
const expression = fc.tuple(...fields.map((each) => fc.oneof(each, fc.constant('*')))).map((all) => all.join(' '));
const nicknames = ['@hourly', '@daily', '@midnight', '@weekly', '@monthly', '@yearly', '@annually'];

/** Ends when cron has started the jobs of its first minute, and they have ended. */
const oneMinute = `for place in /run /var/spool /dev/shm; do mount -t tmpfs tmpfs $place; done
mount --bind "$1" /etc/cron.d; mount --bind /dev/null /etc/crontab
faketime -f "@$2" sh -c 'echo $$ >/run/pid; exec /usr/sbin/cron -f' &
until [ -s /run/due ] && grep -q '^State:.S' /proc/$(cat /run/pid)/status && ! pgrep -r R,S,D -P $(cat /run/pid) >/dev/null; do sleep 0.3; done
cat /run/due`;

function isDue(expression: string, time: number): boolean {
  try {
    return dueAfter({ expression, timeZone: 'UTC' }, time - 1000) === time;
  } catch (error) {
    assert.match(String(error), /no such date/, expression);
    return false;
  }
}

test('a schedule is due when cron runs it', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-cron-'));
  const seed = testSeed();
  const all = ['* * * * *', ...nicknames, ...(await fc.sample(fc.noBias(expression), { seed, numRuns: 200 }))];
  const input = all.map((each) => `${each} true\n`).join('');
  assert.equal(spawnSync('crontab', ['-n', '-'], { input }).status, 0, 'cron accepts them');
  const tables = join(directory.path, 'cron.d');
  mkdirSync(tables);
  writeFileSync(join(tables, 'all'), all.map((each, index) => `${each} root echo ${index} >>/run/due\n`).join(''));
  const newYear = Date.parse('2027-01-01T00:00Z');
  const minutes = await fc.sample(fc.noBias(fc.nat(366 * 24 * 60)), { seed, numRuns: 24 });
  for (const time of [0, 2 * 24 * 60, ...minutes].map((minute) => newYear + minute * 60_000)) {
    const start = new Date(time - 2000).toISOString().slice(0, 19).replace('T', ' ');
    const words = [
      '--mount',
      '--net',
      '--pid',
      '--mount-proc',
      '--kill-child',
      'sh',
      '-ec',
      oneMinute,
      'sh',
      tables,
      start,
    ];
    const options = { env: { PATH: process.env.PATH, TZ: 'UTC' }, timeout: 50_000, killSignal: 'SIGKILL' } as const;
    const ran = (await promisify(execFile)('unshare', words, options)).stdout.trim().split('\n').map(Number);
    const differing = all.filter((each, index) => isDue(each, time) !== ran.includes(index));
    assert.deepEqual(differing, [], `at ${new Date(time).toUTCString()}`);
  }
});
