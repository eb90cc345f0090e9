/** Orders, renewals and pauses, with the real store and control in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { silentLogger } from '../../../../base/index.ts';
import { TestClock } from '../../../../base/time/testing-clock.ts';
import { Loop } from '../../model/loop.ts';
import { dayMs, TestAuthority } from '../../testing/authority.ts';
import { serviceSpec, TestCluster } from '../../testing/cluster.ts';
import { proxyConfigOf } from './feed.ts';
import { Issuer } from './issuer.ts';
import { recordedNames } from './records.ts';
import { describeHttps } from './status.ts';
import { Refusal } from './types.ts';

const [minuteMs, hourMs] = [60_000, 3_600_000];

/** The issuer has a clock of its own, so that months pass without the timers of the other loops. */
class Swarm implements AsyncDisposable {
  readonly cluster = new TestCluster();
  readonly clock = new TestClock();
  readonly authority = new TestAuthority(this.clock);
  #leader = this.#lead();

  #lead(): AsyncDisposableStack {
    const context = { store: this.cluster.store, clock: this.clock, logger: silentLogger() };
    const parts = new AsyncDisposableStack();
    parts.use(new Loop(context, parts.use(new Issuer({ ...context, openAuthority: this.authority.open })))).start();
    return parts;
  }

  async changeLeader(): Promise<void> {
    await this.#leader.disposeAsync();
    this.#leader = this.#lead();
  }

  deploy(label: string): string {
    const spec = serviceSpec('web');
    Object.assign(spec.annotations?.labels ?? {}, { 'skein.https': label });
    const { id } = this.cluster.control.createService(spec);
    this.cluster.run(1_000);
    return id;
  }

  pass(ms: number): Promise<void> {
    return this.clock.advanceAsync(ms);
  }

  get served(): string[] {
    return Object.keys(this.cluster.store.view(proxyConfigOf).certificates);
  }

  get certificate() {
    const { Routes } = this.cluster.store.view((tx) => describeHttps(tx, new Map(), this.clock.date()));
    return Routes[0]?.Certificate ?? assert.fail('no route');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#leader.disposeAsync();
    assert.equal(this.clock.pending, 0, 'the issuer left timers');
    await this.cluster[Symbol.asyncDispose]();
  }
}

test('each name gets one certificate, whenever leaders die and answers get lost', async () => {
  const names = Array.from({ length: 10 }, (_, index) => `${index}.example.com`);
  const faults = fc.array(fc.constantFrom('none', 'none', 'none', 'death', 'loss'), { maxLength: 60, size: 'max' });
  const play = async (planned: readonly string[]): Promise<void> => {
    await using swarm = new Swarm();
    const left = [...planned];
    let change = Promise.resolve();
    swarm.authority.afterRequest = async () => {
      const fault = left.shift();
      if (fault === 'loss') throw new Error('connection reset');
      if (fault !== 'death') return;
      change = change.then(() => swarm.changeLeader());
      await new Promise(() => {});
    };
    swarm.deploy(names.map((name) => `${name}:80,${name}/api:81`).join());
    await swarm.pass(2 * dayMs);
    await change;
    assert.deepEqual(swarm.authority.issued.map(({ name }) => name).sort(), names);
    assert.deepEqual(swarm.served, names);
  };
  await fc.assert(fc.property(faults, play), { numRuns: 25 });
});

test('a certificate is renewed with 30 of its 90 days left', async () => {
  await using swarm = new Swarm();
  swarm.deploy('a.example.com:80');
  await swarm.pass(200 * dayMs);
  const [first = assert.fail()] = swarm.authority.issued;
  assert.deepEqual(
    swarm.authority.issued.map(({ at }) => Math.round((at - first.at) / dayMs)),
    [0, 60, 120, 180],
  );
});

test('nothing is ordered before a proxy runs', async () => {
  await using swarm = new Swarm();
  swarm.cluster.behaviour = () => undefined;
  swarm.deploy('a.example.com:80');
  await swarm.pass(hourMs);
  assert.deepEqual([swarm.authority.issued, swarm.certificate.IsOrdering], [[], true]);
});

test('failed validations pause for longer and longer, also under new leaders', async () => {
  await using swarm = new Swarm();
  swarm.authority.isReachable = false;
  swarm.deploy('a.example.com:80');
  for (let hour = 0; hour < 48; hour++) {
    await swarm.pass(hourMs);
    await swarm.changeLeader();
  }
  const { failures } = swarm.authority;
  const pauses = failures.slice(1).map((at, index) => Math.round((at - (failures[index] ?? 0)) / minuteMs));
  assert.deepEqual(pauses, [1, 5, 15, ...Array(20).fill(60), 360, 360, 360, 360]);
  assert.match(swarm.certificate.Error, /could not reach a.example.com: connection refused/);
  swarm.authority.isReachable = true;
  await swarm.pass(6 * hourMs);
  assert.deepEqual([swarm.certificate.State, swarm.certificate.Error], ['valid', '']);
});

test("a user who keeps asking stays within Let's Encrypt's limit: 5 failures, and one more every 12 minutes", async () => {
  await using swarm = new Swarm();
  swarm.authority.isReachable = false;
  swarm.deploy('a.example.com:80');
  const refusals = new Set<string>();
  for (let minute = 0; minute < 180; minute++) {
    swarm.cluster.clock.advance(Math.max(0, swarm.clock.date() - swarm.cluster.clock.date()));
    try {
      swarm.cluster.control.requestCertificate('a.example.com');
    } catch (error) {
      refusals.add(String(error).replace(/ after .*/, ''));
    }
    await swarm.pass(minuteMs);
  }
  const { failures } = swarm.authority;
  for (const [index, at] of failures.entries()) assert.ok(index + 1 < 5 + (at - (failures[0] ?? 0)) / (12 * minuteMs));
  assert.ok(failures.length > 12, `${failures.length} attempts`);
  assert.match([...refusals].join('\n'), /^[^\n]*would exceed the authority's limits: try again$/);
});

test('the time that the authority names is kept, and a failed renewal keeps the certificate', async () => {
  await using swarm = new Swarm();
  swarm.deploy('a.example.com:80');
  await swarm.pass(59 * dayMs);
  swarm.authority.refusal = new Refusal('too many certificates', false, 5 * dayMs);
  await swarm.pass(2 * dayMs);
  swarm.authority.refusal = undefined;
  await swarm.pass(3 * dayMs);
  assert.deepEqual([swarm.authority.issued.length, swarm.served], [1, ['a.example.com']]);
  assert.deepEqual([swarm.certificate.State, swarm.certificate.Error], ['valid', 'too many certificates']);
  await swarm.pass(2 * dayMs);
  assert.equal(swarm.authority.issued.length, 2);
});

test('another authority issues at once, whatever has failed with the former', async () => {
  await using swarm = new Swarm();
  swarm.deploy('a.example.com:80');
  await swarm.pass(minuteMs);
  swarm.authority.refusal = new Refusal('too many certificates', false, 5 * dayMs);
  swarm.cluster.control.configureHttps({ Authority: 'https://second.example/dir' });
  await swarm.pass(minuteMs);
  assert.deepEqual(swarm.served, ['a.example.com']);
  swarm.authority.refusal = undefined;
  swarm.cluster.control.configureHttps({ Authority: 'https://third.example/dir' });
  await swarm.pass(minuteMs);
  assert.deepEqual(
    swarm.authority.issued.slice(1).map(({ authority }) => authority),
    ['https://third.example/dir'],
  );
});

test('a name that returns needs no order, and its record goes with its certificate', async () => {
  await using swarm = new Swarm();
  const id = swarm.deploy('a.example.com:80');
  await swarm.pass(minuteMs);
  swarm.cluster.control.removeService(id);
  await swarm.pass(10 * dayMs);
  const again = swarm.deploy('a.example.com:80');
  await swarm.pass(minuteMs);
  assert.deepEqual(swarm.served, ['a.example.com']);
  swarm.cluster.control.removeService(again);
  await swarm.pass(81 * dayMs);
  assert.deepEqual([swarm.authority.issued.length, swarm.cluster.store.view(recordedNames)], [1, []]);
});

test('a leader whose clock is months ahead does not order without end', async () => {
  await using swarm = new Swarm();
  swarm.authority.lagMs = 70 * dayMs;
  swarm.deploy('a.example.com:80');
  await swarm.pass(7 * dayMs);
  assert.ok(swarm.authority.issued.length < 5, `${swarm.authority.issued.length} certificates`);
  assert.match(swarm.certificate.Error, /check the clock of the leader/);
});
