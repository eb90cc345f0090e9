import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Queries } from '../swarm/rpc/queries.ts';
import type { QueriedNode } from '../swarm/rpc/types.ts';
import type { ClusterFacts, NodeFacts } from './doctor/index.ts';
import { Doctor } from './examine.ts';

test('the doctor fails without an unhandled rejection, which would end the daemon', async () => {
  const other: QueriedNode = {
    nodeId: 'b',
    hostname: 'two',
    address: '',
    answers: true,
    alive: true,
    networks: [],
    returned: [],
  };
  const queries = { answer: () => {}, nodes: () => [other], ask: () => sleep(50, null) };
  const doctor = new Doctor({
    queries: queries as unknown as Queries,
    facts: () => Promise.reject(new Error('containerd does not answer')),
    records: () => [],
    node: () => ({ address: '' }) as NodeFacts,
    cluster: () => ({}) as ClusterFacts,
    traffic: async () => ({ traffic: [], uncounted: [] }),
    current: async () => {},
  });
  await assert.rejects(doctor.examine([], new AbortController().signal), /containerd/);
});
