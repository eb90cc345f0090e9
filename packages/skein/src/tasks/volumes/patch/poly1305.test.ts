import assert from 'node:assert/strict';
import { test } from 'node:test';
import { poly1305 } from './poly1305.ts';

test('each call gives the digest of RFC 8439, section 2.5.2', () => {
  const key = Buffer.from('85d6be7857556d337f4452fe42d506a80103808afb0db2fd4abff6af4149f51b', 'hex');
  const digest = () => poly1305(key, Buffer.from('Cryptographic Forum Research Group')).toString('hex');
  assert.deepEqual([digest(), digest()], Array(2).fill('a8061dc1305136c6c22b8baf0c0127a9'));
});

test('a key of the wrong length gives no digest', () => {
  assert.throws(() => poly1305(Buffer.alloc(5), Buffer.alloc(1)), /cannot compute/);
});
