import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sharedNameWarnings } from './build.ts';

test('only different images under one name get a warning', () => {
  const web = { name: 'shop:latest', id: 'sha256:a', service: 'web' };
  assert.deepEqual(sharedNameWarnings([web, { ...web, service: 'worker' }]), []);
  assert.deepEqual(sharedNameWarnings([web, { name: 'jobs:latest', id: 'sha256:b', service: 'worker' }]), []);
  const warnings = sharedNameWarnings([web, { ...web, id: 'sha256:b', service: 'worker' }]);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0] ?? '', /services web, worker build .* shop:latest\. .* the image of worker: give/);
});
