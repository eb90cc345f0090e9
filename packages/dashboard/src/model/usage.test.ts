import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeUsage } from '../api/types.ts';
import { serviceReadings } from './usage.ts';

const mebibyte = 2 ** 20;
const host = { cpu: { count: 1, seconds: 0, busy: 0 }, memory: { total: 0, available: 0 }, disks: [], dataRoot: '' };
const measured: NodeUsage = {
  id: '1',
  hostname: 'node1',
  usage: { ...host, tasks: ['a', 'b'].map((id) => ({ id, memoryBytes: 20 * mebibyte, cpus: 0.125 })) },
};
const silent: NodeUsage = { id: '3', hostname: 'node3', problem: 'it does not answer' };

test('the use of a service is the sum of its tasks', () => {
  assert.deepEqual(serviceReadings({ running: 2, limits: { memoryBytes: 64 * mebibyte } }, { nodes: [measured] }), {
    memory: '40 MiB, limit 64 MiB for each task',
    cpu: '0.25 CPUs, no limit',
    gap: '',
  });
});

test('tasks that were not measured are not counted as zero', () => {
  assert.equal(
    serviceReadings({ running: 4 }, { nodes: [measured, silent] }).gap,
    'Measured 2 of 4 tasks. node3: it does not answer.',
  );
  const { memory, cpu } = serviceReadings({ running: 1, limits: { cpus: 1 } }, { nodes: [silent] });
  assert.deepEqual([memory, cpu], ['unknown, no limit', 'unknown, limit 1 CPU']);
});
