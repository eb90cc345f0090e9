import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EngineError } from '../../base/engine-client/errors.ts';
import { type Target, updateService } from './target.ts';

test('a deployment replaces a spec that has changed since it was read, as in 0.2.0', async () => {
  const rolledBack = { ID: 'one', Version: { Index: 8 }, Spec: { Name: 'rolled back' } };
  const listed = { ID: 'one', Version: { Index: 7 }, Spec: { Name: 'failing' } };
  const client = {
    get: async () => rolledBack,
    post: async (_path: string, { query, body }: { query: { version: number }; body: { Name: string } }) => {
      if (query.version !== 8) throw new EngineError(500, 'rpc error: code = Unknown desc = update out of sequence');
      rolledBack.Spec = body;
      return {};
    },
  };
  await updateService({ client } as unknown as Target, listed, { Name: 'wanted' }, {});
  assert.deepEqual(rolledBack.Spec, { Name: 'wanted' });
});
