import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as tick } from 'node:timers/promises';
import { create } from '@bufbuild/protobuf';
import { TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { TestClock } from '../../base/time/testing-clock.ts';
import type { OpenPort } from '../../net/sandbox/index.ts';
import { Readiness } from './readiness.ts';

const at = (port: number, reach: OpenPort['reach'] = 'all', protocol: OpenPort['protocol'] = 'tcp'): OpenPort => ({
  port,
  protocol,
  reach,
  inodes: [port],
});

/** A user opens this port with `docker exec`. */
const byHand = 5005;

interface Program {
  /** By the second from which they are open. */
  ports: Record<number, OpenPort[]>;
  required?: string[];
  usual?: string[];
  isHealthy?: boolean;
  isRouter?: boolean;
  published?: number;
}

function start({ ports, required = [], usual = [], isHealthy = false, isRouter = false, published }: Program) {
  const clock = new TestClock();
  const since = clock.elapsed();
  const seconds = () => Math.floor((clock.elapsed() - since) / 1_000);
  const readiness = new Readiness(clock, {
    task: create(TaskSchema, {
      expectedPorts: required.length + usual.length > 0 ? { required, usual, timeoutMs: 180_000 } : undefined,
      endpoint: { spec: { ports: published ? [{ targetPort: published }] : [] } },
    }),
    look: () => Object.entries(ports).findLast(([from]) => Number(from) <= seconds())?.[1] ?? [],
    ownOf: (open) => open.filter(({ port }) => port !== byHand),
    isRunning: () => true,
    ageMs: () => clock.elapsed() - since,
    hasHealthCheck: () => isHealthy,
    isRouter: () => isRouter,
  });
  const { signal } = new AbortController();
  const until = async (isOver: () => boolean) => {
    for (await tick(); !isOver(); await tick()) clock.advance(250);
  };
  return {
    readiness,
    /** @returns the second in which the task counts as running. */
    async run() {
      let isOver = false;
      const running = readiness.untilReady(signal).then(() => (isOver = true));
      await Promise.all([running, until(() => isOver)]);
      void readiness.follow(signal, async () => {});
      return seconds();
    },
    goTo: (second: number) => until(() => seconds() >= second),
  };
}

const [web, metrics] = ['8080/tcp', '9100/tcp'];

for (const [name, program, second] of [
  ['without a predecessor', { ports: {} }, 0],
  ['with a slow start', { required: [web], ports: { 100: [at(8080)] } }, 100],
  ['that opens its metrics first', { usual: [web, metrics], ports: { 0: [at(9100)], 40: [at(8080), at(9100)] } }, 40],
  ['with a new port', { usual: [web], ports: { 2: [at(9090)] } }, 12],
  ['that gives a port up', { usual: [web, metrics], ports: { 0: [at(8080)] } }, 60],
  ['whose port the kernel chooses', { usual: ['40001/tcp'], ports: { 5: [at(45678)] } }, 5],
  ['that serves UDP', { usual: ['53/udp'], ports: { 0: [at(50000, 'all', 'udp')], 7: [at(53, 'all', 'udp')] } }, 7],
  ['that is healthy', { usual: [web], isHealthy: true, ports: {} }, 0],
  ['that routes without a socket', { required: [web], isRouter: true, ports: {} }, 0],
] as [string, Program, number][])
  test(`a task ${name} is ready after ${second} s`, async () => {
    const { readiness, run } = start(program);
    assert.deepEqual([await run(), readiness.lateness], [second, undefined]);
  });

for (const [program, reason] of [
  [{ usual: [web], ports: {} }, 'it does not listen on 8080/tcp'],
  [{ required: [web], ports: { 0: [at(80)] } }, 'it listens on 80/tcp, but not on 8080/tcp'],
  [
    { required: [web], isHealthy: true, ports: { 0: [at(8080, 'loopback')] } },
    'it listens on 8080/tcp only at localhost',
  ],
  [{ required: [web], ports: { 0: [at(8080, 'one')] } }, 'it listens on 8080/tcp only at one address'],
] as [Program, string][])
  test(`a task is late if ${reason}`, async () => {
    const { readiness, run } = start(program);
    assert.equal(await run(), reason.includes(' only at ') ? 30 : 180);
    assert.ok(readiness.lateness?.startsWith(reason), readiness.lateness);
    assert.equal(readiness.listening, undefined);
  });

test('a task with some of the usual ports may get clients that have no other, but not without a required port', () => {
  const ports = { 0: [at(8080)] };
  const programs = [{ usual: [web] }, { usual: [web, metrics] }, { usual: [web, metrics], required: [metrics] }];
  assert.deepEqual(
    programs.map((program) => start({ ...program, ports }).readiness.portsOpen()),
    ['all', 'some', 'none'],
  );
});

test('a late task becomes ready when it listens', async () => {
  const { readiness, run, goTo } = start({ required: [web], ports: { 900: [at(8080)] } });
  await run();
  await goTo(920);
  assert.deepEqual([readiness.lateness, readiness.listening?.ports], [undefined, [web]]);
});

test('a first task says that it does not listen yet, and then counts as a server', async () => {
  const { readiness, run, goTo } = start({ published: 8080, ports: { 20: [at(8080)] } });
  await run();
  assert.deepEqual([readiness.awaited?.detail, readiness.isServer], ['it does not listen yet', false]);
  await goTo(21);
  assert.deepEqual(
    [readiness.awaited?.detail, readiness.isServer, readiness.listening?.ports],
    [undefined, true, [web]],
  );
});

test('a port for a setup, of a user, or that opens much later is not expected of the successor', async () => {
  const { readiness, run, goTo } = start({
    published: 80,
    ports: { 0: [at(3307)], 10: [at(byHand)], 700: [at(6000)] },
  });
  await run();
  await goTo(800);
  assert.deepEqual([readiness.listening?.ports, readiness.awaited?.detail], [[], undefined]);
});

test('a task that listens as before is late soon if clients are sent to another port', async () => {
  assert.equal(await start({ required: ['300/tcp'], usual: [web], ports: { 10: [at(8080)] } }).run(), 39);
});

test('a first task says why its published port leads nowhere', async () => {
  for (const [port, reason] of [
    [at(3000), 'it listens on 3000/tcp, but not on 80/tcp'],
    [at(80, 'loopback'), 'it listens on 80/tcp only at localhost, not at 0.0.0.0'],
  ] as const) {
    const { readiness, run, goTo } = start({ published: 80, ports: { 1: [port] } });
    await run();
    await goTo(100);
    assert.equal(readiness.awaited?.detail, reason);
  }
});
