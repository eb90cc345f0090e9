import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { WaitReport } from '../../net/balancer/index.ts';
import { Waits } from './waits.ts';

const none: WaitReport = { vacancies: [], newTasks: new Map(), waitMs: new Map([['db', 30_000]]) };
const task = (...openPorts: number[]) => ({
  ...{ name: 'db.1.x', service: 'db', networkId: 'net', address: '10.0.1.3', virtualIp: '10.0.1.2' },
  ...{ warmsUp: openPorts.length === 0, openPorts },
});

test('a wait counts in the reading in which it ended, and in no later one', () => {
  const waits = new Waits(0);
  const at = (now: number, leftMs: number, endedMs?: number): boolean => {
    const vacancies = [{ networkId: 'net', key: '10.0.1.2', service: 'db', leftMs, endedMs, refuses: leftMs === 0 }];
    return waits.read(now, { ...none, vacancies }, []).atVirtualIp('net', '10.0.1.2');
  };
  assert.deepEqual(
    [at(10_000, 0), at(20_000, 5_000), at(30_000, 0, 5_000), at(40_000, 0, 15_000)],
    [false, true, true, false],
  );
});

test('silence is a wait only at a port that a new task has not opened', () => {
  const waits = new Waits(0);
  const at = (now: number, ...openPorts: number[]): string[] => {
    const { atClosedPort } = waits.read(now, none, [task(...openPorts)]);
    return ['10.0.1.2', '10.0.1.3'].flatMap((to) =>
      [80, 81].flatMap((port) => (atClosedPort('net', to, port) ? `${to}:${port}` : [])),
    );
  };
  assert.deepEqual(at(10_000), ['10.0.1.3:80', '10.0.1.3:81']);
  assert.deepEqual(at(20_000, 80), ['10.0.1.2:81', '10.0.1.3:80', '10.0.1.3:81']);
  assert.deepEqual(at(40_000, 80), ['10.0.1.2:81', '10.0.1.3:81']);
  assert.deepEqual(at(50_000, 80), []);
});
