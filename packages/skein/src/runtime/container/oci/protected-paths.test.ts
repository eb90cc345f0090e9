import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { throttleCounters } from './protected-paths.ts';

test('the throttle counters of all processors that have them are found', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-processors-'));
  const counters = ['cpu0', 'cpu10'].map((name) => join(directory.path, name, 'thermal_throttle'));
  const others = ['cpu1', 'cpufreq/thermal_throttle'].map((name) => join(directory.path, name));
  for (const path of [...counters, ...others]) mkdirSync(path, { recursive: true });
  assert.deepEqual(throttleCounters(directory.path), counters);
  assert.deepEqual(throttleCounters(join(directory.path, 'missing')), []);
});
