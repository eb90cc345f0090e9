import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { builtInFeaturePlugins, featurePlugin } from '../../base/index.ts';
import { NodeSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../../base/swarmkit/gen/types_pb.js';
import { heartbeatFor, suspiciousSilenceMs } from './timing.ts';

const current = { engine: { plugins: [...builtInFeaturePlugins] } };
const earlier = { engine: { plugins: [featurePlugin('manager')] } };

test('the heartbeat stays that of earlier releases while one of them is a manager, or becomes one', () => {
  const beside = (node: Parameters<typeof create<typeof NodeSchema>>[1]) =>
    heartbeatFor(4_000, [create(NodeSchema, node)]);
  assert.equal(beside({ role: NodeRole.MANAGER, description: earlier }), 150);
  assert.equal(beside({ spec: { desiredRole: NodeRole.MANAGER }, description: earlier }), 150);
  assert.equal(beside({ role: NodeRole.WORKER, description: earlier }), 500);
  assert.equal(beside({ role: NodeRole.MANAGER, description: current }), 500);
});

test('five heartbeats fit into each election timeout, as etcd demands, and two fit into the suspicious silence', () => {
  for (const electionMs of [750, 2_000, 3_000, 4_000, 50_000]) {
    const heartbeatMs = heartbeatFor(electionMs, []);
    assert.ok(electionMs >= 5 * heartbeatMs && suspiciousSilenceMs >= 2 * heartbeatMs, `${electionMs}: ${heartbeatMs}`);
  }
});
