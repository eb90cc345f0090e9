import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { formatUnlockKey } from '../../swarm/keys/index.ts';
import { formatKeyFile, parseKeyFile } from './key-file.ts';

const key = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  .privateKey.export({ type: 'pkcs8', format: 'pem' })
  .toString();
// An unlock key is binary: it may contain zeros and line ends.
const bytes = fc
  .array(fc.oneof(fc.constantFrom(0, 10), fc.nat(255)), { minLength: 32, maxLength: 32 })
  .map((list) => Buffer.from(list));
const optional = fc.option(bytes, { nil: undefined });

test('a key file gives back the keys that were written, and hides them if it is locked', async () => {
  await fc.assert(
    fc.property(optional, optional, (dataKey, unlockKey) => {
      const file = formatKeyFile(key, dataKey, unlockKey);
      const found = parseKeyFile(file, unlockKey && formatUnlockKey(unlockKey));
      assert.equal(found.key, key);
      assert.deepEqual(
        found.dataKeys.map((each) => Buffer.from(each)),
        dataKey ? [dataKey] : [],
      );
      assert.equal(file.includes(key.split('\n')[1] ?? ''), unlockKey === undefined);
    }),
  );
});

test('a missing or wrong unlock key names the command that shows the right one', () => {
  const file = formatKeyFile(key, Buffer.alloc(32, 1), Buffer.alloc(32, 2));
  for (const [given, message] of [
    [undefined, /this manager is locked: .*docker swarm unlock-key/],
    ['nonsense', /unlock key is wrong: .*docker swarm unlock-key/],
    [formatUnlockKey(Buffer.alloc(32, 3)), /unlock key is wrong/],
  ] as const)
    assert.throws(() => parseKeyFile(file, given), { code: 'Unauthenticated', message });
});
