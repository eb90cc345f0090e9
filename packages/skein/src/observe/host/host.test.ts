import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { lackOf } from '../../base/host/disk-space.ts';
import { TestClock } from '../../base/time/testing-clock.ts';
import type { HostProblem } from '../model/host.ts';
import { CgroupLimits } from './cgroups.ts';
import { memoryProblems, processorProblems } from './kernel.ts';
import { LinkWatch } from './link.ts';
import { Probe } from './probe.ts';

const levelsOf = (problems: readonly HostProblem[]): string[] =>
  problems.map(({ level, subject }) => `${level}: ${subject}`);

test('a slow attempt is unknown, then hangs, is never doubled, and counts as soon as it ends', async () => {
  const clock = new TestClock();
  const attempts: PromiseWithResolvers<string>[] = [];
  const probe = new Probe(() => {
    const attempt = Promise.withResolvers<string>();
    attempts.push(attempt);
    return attempt.promise;
  }, clock);
  const lookAfter = async (milliseconds: number) => {
    const look = probe.look();
    await clock.advanceAsync(milliseconds);
    return look;
  };
  assert.deepEqual(await lookAfter(2_000), { outcome: undefined, isPending: true });
  assert.deepEqual(await lookAfter(2_000), { outcome: undefined, isPending: true });
  clock.advance(10_000);
  assert.deepEqual(await lookAfter(2_000), { outcome: { state: 'hangs', seconds: 16 }, isPending: false });
  assert.equal(attempts.length, 1);
  const last = probe.look();
  attempts[0]?.resolve('late');
  assert.deepEqual(await last, { outcome: { state: 'done', value: 'late' }, isPending: false });
});

test('a large disk is low by its free bytes, a small one by their share, and one without limits never', () => {
  const lacks = (size: number, free: number, inodes = 0, freeInodes = 0) =>
    (['low', 'full'] as const).map((level) => lackOf({ size, free, inodes, freeInodes }, level));
  assert.deepEqual(lacks(4e12, 50e9), [undefined, undefined]);
  assert.deepEqual(lacks(4e12, 9e9), ['space', undefined]);
  assert.deepEqual(lacks(20e9, 4e9), [undefined, undefined]);
  assert.deepEqual(lacks(20e9, 90e6), ['space', 'space']);
  assert.deepEqual(lacks(20e9, 10e9, 1e6, 900), ['inodes', 'inodes']);
  assert.deepEqual(lacks(0, 0), [undefined, undefined]);
});

test('a host with free swap still starts tasks', () => {
  const at = (available: number, freeSwap: number) =>
    levelsOf(memoryProblems({ total: 2 ** 30, available: available * 2 ** 20, freeSwap: freeSwap * 2 ** 20 }));
  assert.deepEqual(at(60, 0), []);
  assert.deepEqual(at(20, 500), ['risk: it has little memory left']);
  assert.deepEqual(at(20, 0), ['unfit: it has no memory left']);
});

test('busy processors are a problem only if programs wait for them', () => {
  const at = (busy: number | null, waiting: number) =>
    levelsOf(processorProblems({ count: 2, seconds: 0, busy }, () => waiting));
  assert.deepEqual([at(1, 0.1), at(0.5, 0.9), at(null, 0.9)], [[], [], []]);
  assert.deepEqual(at(0.95, 0.9), ['risk: its processors are overloaded']);
});

test("a link's old trouble is forgotten", () => {
  const clock = new TestClock();
  const watch = new LinkWatch(clock);
  const later = (downs: number, errors: number, packets: number) => {
    clock.advance(30_000);
    return levelsOf(watch.problems({ name: 'eth0', downs, errors, packets }));
  };
  assert.deepEqual(later(50, 900, 1_000), []);
  assert.deepEqual(later(51, 930, 9_000), []);
  assert.deepEqual(later(54, 930, 9_100), ['risk: its link eth0 keeps going down']);
  assert.deepEqual(later(54, 990, 9_900), ['risk: its link eth0 damages packets']);
  assert.deepEqual(later(54, 990, 9_999), []);
});

test("the limits of the daemon's unit and of the containers' slice count, but their caches do not", () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'skein-cgroups-'));
  const write = (files: Record<string, string>): void => {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root.path, name)), { recursive: true });
      writeFileSync(join(root.path, name), `${text}\n`);
    }
  };
  write({
    'cgroup.controllers': 'memory pids',
    'system.slice/pids.max': 'max',
    'system.slice/skein.service/pids.max': '1000',
    'system.slice/skein.service/pids.current': '100',
    'apps.slice/memory.max': '1000000000',
    'apps.slice/memory.current': '999000000',
    'apps.slice/memory.stat': 'anon 1\ninactive_file 200000000\nactive_file 100000000',
  });
  const limits = new CgroupLimits('apps.slice/skein', root.path, '0::/system.slice/skein.service\n');
  const found = () => levelsOf(limits.problems({ total: 4e9, freeSwap: 0 })).map((line) => line.replace(root.path, ''));
  assert.deepEqual(found(), []);
  write({ 'system.slice/skein.service/pids.current': '990', 'apps.slice/memory.stat': 'inactive_file 40000000' });
  assert.deepEqual(found(), [
    'unfit: it has no threads left in the cgroup /system.slice/skein.service',
    'risk: it has little memory left in the cgroup /apps.slice',
  ]);
});
