/** e2e/core/follower.test.ts compares real requests and answers with the description. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Validator } from '@seriousme/openapi-schema-validator';
import { parse } from 'yaml';
import { allRoutes } from '../../packages/skein/src/api/routes/index.ts';
import type { Engine } from '../../packages/skein/src/api/types.ts';

const document = parse(readFileSync(join(import.meta.dirname, '../../docs/openapi.yaml'), 'utf8'));

test('docs/openapi.yaml is valid OpenAPI 3.1', async () => {
  const validator = new Validator();
  assert.deepEqual(await validator.validate(document), { valid: true });
  assert.equal(validator.version, '3.1');
});

test('it describes exactly the public /skein routes', () => {
  // An engine without `lab` has no routes for a lab's faults. No handler is called.
  const served = allRoutes({ runtime: {} } as Engine)
    .filter(({ path }) => path.startsWith('/skein/'))
    .map(({ method, path }) => `${method} ${path.replace(/:(\w+)/g, '{$1}')}`);
  const described = Object.entries<object>(document.paths).flatMap(([path, item]) =>
    Object.keys(item).map((method) => `${method.toUpperCase()} ${path}`),
  );
  assert.deepEqual(described.sort(), served.sort(), 'change scripts/openapi/operations.ts, and run "npm run generate"');
});
