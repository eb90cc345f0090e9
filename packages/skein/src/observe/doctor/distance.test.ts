/** The doctor on long lines, with facts that were recorded on two lab hosts. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { isHeavyLoss } from '../causes/loss.ts';
import type { HostFacts, Snapshot, TrafficFacts } from '../model/facts.ts';
import { reportOn } from './diagnose.ts';

const recorded = JSON.parse(readFileSync(new URL('./fixtures/two-nodes.json', import.meta.url), 'utf8')) as Snapshot;
const [first = assert.fail(), second = assert.fail()] = recorded.hosts;

/** @returns the verdict, and then the kinds of the findings. */
function said(burst: { sent: number; lost: number }, flow?: Partial<TrafficFacts>): (string | undefined)[] {
  const tunnel = { address: second.node.dataPath, network: 'back', arrives: true, size: 1450, largest: 1450, burst };
  const hosts = [{ ...first, tunnels: [{ ...tunnel, path: 'kernel' as const }] }, second];
  const counts = { attempts: 0, refusals: 0, unanswered: 0, retransmits: 0, retransmitShare: 0 };
  const traffic = flow ? [{ client: 'cache', server: 'web', ports: [], ...counts, ...flow }] : [];
  const { verdict, findings } = reportOn([{ ...recorded, hosts, traffic }], ['traffic']);
  return [verdict, ...findings.map(({ kind }) => kind)];
}

test('the smallest heavy loss depends on the size of the sample', () => {
  const least = (total: number) => Array.from({ length: total + 1 }).findIndex((_, lost) => isHeavyLoss(lost, total));
  assert.deepEqual([0, 2, 3, 25, 100, 1000].map(least), [-1, -1, 3, 7, 14, 66]);
});

test('the loss of a long line is a note, and a tenth is a failure', () => {
  assert.deepEqual(said({ sent: 100, lost: 2 }), ['pass']);
  // Earlier releases send no further probes.
  assert.deepEqual(said({ sent: 100, lost: 9 }), ['pass', 'tunnel-loses-some']);
  assert.deepEqual(said({ sent: 1100, lost: 55 }), ['pass', 'tunnel-loses-some']);
  assert.deepEqual(said({ sent: 1100, lost: 110 }), ['fail', 'tunnel-loses-packets']);
});

test('a line that loses probes explains some repeated packets, but no refusal and no outage', () => {
  const [clean, lossy] = [0, 1].map((lost) => ({ sent: 100, lost }));
  const verdicts = (flow: Partial<TrafficFacts>) =>
    [clean, lossy].map((burst) => said(burst ?? assert.fail(), flow)[0]);
  assert.deepEqual(verdicts({ attempts: 40, unanswered: 4 }), ['fail', 'pass']);
  assert.deepEqual(verdicts({ attempts: 40, unanswered: 12 }), ['fail', 'fail']);
  assert.deepEqual(verdicts({ attempts: 3, unanswered: 3 }), ['fail', 'fail']);
  assert.deepEqual(verdicts({ attempts: 40, refusals: 4 }), ['fail', 'fail']);
  assert.deepEqual(verdicts({ retransmits: 40, retransmitShare: 0.03 }), ['warn', 'pass']);
  assert.deepEqual(verdicts({ retransmits: 40, retransmitShare: 0.15 }), ['warn', 'warn']);
});

/** @param roundTripUs undefined imitates an earlier release. */
function roundTrips(count: number, roundTripUs: (from: number, to: number) => number | undefined) {
  const numbers = Array.from({ length: count }, (_, number) => number);
  const hosts = numbers.map((from): HostFacts => {
    const reached = numbers
      .filter((to) => to !== from)
      .map((to) => {
        const measured = roundTripUs(from, to);
        return { address: `10.9.0.${to}`, tcp: '', udp: true, ...(measured && { roundTripUs: measured }) };
      });
    return { ...first, node: { ...first.node, hostname: `host${from}`, address: `10.9.0.${from}` }, reached };
  });
  return reportOn([{ ...recorded, hosts }], ['mtu']).roundTrips;
}

test('a pair has its shorter round trip, which one of its ends is enough to measure', () => {
  assert.deepEqual(
    roundTrips(3, (from, to) => (from === 2 ? undefined : 80_000 * (from + to) + 500 * from)),
    {
      pairs: 3,
      shortestMs: 80,
      medianMs: 160,
      longest: [
        { nodes: ['host1', 'host2'], milliseconds: 240.5 },
        { nodes: ['host0', 'host2'], milliseconds: 160 },
        { nodes: ['host0', 'host1'], milliseconds: 80 },
      ],
    },
  );
  assert.equal(
    roundTrips(3, () => undefined),
    undefined,
  );
});

test('the report on a hundred hosts lists the ten longest round trips', () => {
  const { pairs, longest = [] } = roundTrips(100, (from, to) => 1000 * (from + to)) ?? {};
  assert.deepEqual([pairs, longest.length, longest[0]], [4950, 10, { nodes: ['host98', 'host99'], milliseconds: 197 }]);
});
