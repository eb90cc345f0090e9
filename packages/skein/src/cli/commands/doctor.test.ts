import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reportText } from './doctor.ts';

/** @returns the lines after the summary. @param times of the longest pairs. */
function roundTripLines(pairs: number, ...times: number[]): string[] {
  const longest = times.map((milliseconds, index) => ({ nodes: ['a', `far${index}`], milliseconds }));
  const roundTrips = { pairs, shortestMs: 0.25, medianMs: 12.4, longest };
  const report = { findings: [], checks: [], counted: { nodes: 2 }, worker: false, durationMs: 0, roundTrips };
  return reportText({ ...report, verdict: 'pass' })
    .split('\n')
    .slice(1, -1);
}

test('the text has the round trips of distant hosts, in at most seven lines', () => {
  assert.deepEqual(roundTripLines(1, 0.4), []);
  assert.deepEqual(roundTripLines(1, 80.6), ['Round trips between hosts:', '  a <-> far0    81 ms']);
  const [head, ...rows] = roundTripLines(4950, ...Array<number>(10).fill(320));
  assert.equal(head, 'Round trips between hosts, the longest of 4950 (shortest 0.3 ms, median 12 ms):');
  assert.equal(rows.length, 6);
});
