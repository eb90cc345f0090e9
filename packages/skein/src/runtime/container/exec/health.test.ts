import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Code, ConnectError } from '@connectrpc/connect';
import { silentLogger } from '../../../base/index.ts';
import { eventually } from '../../../base/testing.ts';
import { HealthMonitor, nextHealth, pauseMs, probeCommand, timeoutText } from './health.ts';

const result = (exitCode: number): { exitCode: number; output: string; start: string; end: string } => ({
  exitCode,
  output: 'o',
  start: 's',
  end: 'e',
});
const starting = { Status: 'starting', FailingStreak: 0, Log: [] };

/** Exit codes one after the other → status, with 2 retries; the first `grace` are in the start period. */
const stories: [string, number[], number, string, number][] = [
  ['one success is healthy', [0], 0, 'healthy', 0],
  ['one failure is not yet unhealthy', [1], 0, 'starting', 1],
  ['failures in a row are', [1, 1], 0, 'unhealthy', 2],
  ['a success ends the row', [1, 0, 1], 0, 'healthy', 1],
  ['failures in the start period do not count', [1, 1, 1], 3, 'starting', 0],
  ['a success in the start period ends it', [0, 1, 1], 3, 'unhealthy', 2],
];
for (const [name, codes, grace, status, streak] of stories) {
  test(`health: ${name}`, () => {
    const health = codes.reduce<Parameters<typeof nextHealth>[0]>(
      (state, code, position) => nextHealth(state, result(code), { retries: 2, inStartPeriod: position < grace }),
      starting,
    );
    assert.deepEqual([health.Status, health.FailingStreak, health.Log.length], [status, streak, codes.length]);
  });
}

test('the last five results are kept', () => {
  let health: Parameters<typeof nextHealth>[0] = starting;
  for (let count = 0; count < 9; count++)
    health = nextHealth(health, result(count), { retries: 3, inStartPeriod: false });
  assert.deepEqual(
    health.Log.map(({ ExitCode }) => ExitCode),
    [4, 5, 6, 7, 8],
  );
});

test('a probe is a command, a shell script, or disabled', () => {
  assert.deepEqual(probeCommand(['CMD', 'a', 'b']), ['a', 'b']);
  assert.deepEqual(probeCommand(['CMD-SHELL', 'a b']), ['/bin/sh', '-c', 'a b']);
  for (const test of [['NONE'], [], ['CMD']]) assert.equal(probeCommand(test), undefined);
});

test('a probe that was killed keeps its output', () => {
  assert.equal(timeoutText(300, 'slow\n'), 'Health check exceeded timeout (300ms): slow\n');
  assert.equal(timeoutText(1500, ''), 'Health check exceeded timeout (1.5s)');
});

test('during the start period probes run at the start interval until one succeeds', () => {
  const check = { Test: ['CMD', 'true'], Interval: 10e9, StartPeriod: 60e9, StartInterval: 1e9 };
  const pauses: [string, number, number][] = [
    ['starting', 0, 1000],
    ['starting', 59_999, 1000],
    ['starting', 60_000, 10_000],
    ['healthy', 1000, 10_000],
    ['unhealthy', 1000, 10_000],
  ];
  for (const [status, sinceStartMs, pause] of pauses) assert.equal(pauseMs(check, status, sinceStartMs), pause);
  assert.equal(
    pauseMs({ ...check, Interval: 100 * 86_400e9 }, 'healthy', 0),
    2 ** 31 - 1,
    'as long as timers can wait',
  );
  const { StartPeriod: _, ...plain } = check;
  assert.equal(pauseMs(plain, 'starting', 0), 10_000, 'no start period');
  assert.equal(pauseMs({ Test: [], StartPeriod: 60e9 }, 'starting', 0), 5000, "Docker's default");
  assert.equal(pauseMs({ Test: [] }, 'starting', 0), 30_000, "Docker's default");
});

test('checks go on although a result cannot be saved', async () => {
  const reported: string[] = [];
  const monitor = HealthMonitor.start(
    { Test: ['CMD', 'true'], Interval: 1e6 },
    {
      shell: null,
      before: undefined,
      startedMs: Date.now(),
      probe: async () => ({ exitCode: 0, output: '', timedOut: false }),
      paused: () => false,
      changed: async ({ Status }) => {
        reported.push(Status);
        if (reported.length < 3) throw new Error('ENOSPC: no space left on device');
      },
      logger: silentLogger(),
    },
  );
  try {
    await eventually('there are three results', () => reported.length >= 3, 5_000);
  } finally {
    monitor?.stop();
  }
  assert.deepEqual(reported.slice(0, 3), ['starting', 'healthy', 'healthy']);
});

test('a check without an answer from containerd says nothing about the container', async () => {
  const reported: string[] = [];
  const codes = [Code.Unavailable, Code.Aborted, Code.DeadlineExceeded, Code.Canceled];
  const monitor = HealthMonitor.start(
    { Test: ['CMD', 'true'], Interval: 1e6, Retries: 1 },
    {
      shell: null,
      before: undefined,
      startedMs: Date.now(),
      probe: async () => {
        const code = codes.shift();
        if (code !== undefined) throw new ConnectError('the connection has ended', code);
        return { exitCode: 0, output: '', timedOut: false };
      },
      paused: () => false,
      changed: async ({ Status }) => void reported.push(Status),
      logger: silentLogger(),
    },
  );
  try {
    await eventually('a check has a result', () => reported.length >= 2, 5_000);
  } finally {
    monitor?.stop();
  }
  assert.deepEqual(reported.slice(0, 2), ['starting', 'healthy']);
});
