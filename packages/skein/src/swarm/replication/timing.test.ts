import assert from 'node:assert/strict';
import { test } from 'node:test';
import { heartbeatFor, suspiciousSilenceMs } from './timing.ts';

test('five heartbeats fit into each election timeout, as etcd demands, and two fit into the suspicious silence', () => {
  for (const electionMs of [750, 2_000, 3_000, 4_000, 50_000]) {
    const heartbeatMs = heartbeatFor(electionMs);
    assert.ok(electionMs >= 5 * heartbeatMs && suspiciousSilenceMs >= 2 * heartbeatMs, `${electionMs}: ${heartbeatMs}`);
  }
});
