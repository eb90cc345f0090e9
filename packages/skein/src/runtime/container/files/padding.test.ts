import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { pack } from 'tar-stream';
import { padded } from './padding.ts';

test('an archive is padded only if it ends within the padding of a file', async () => {
  const sizes = fc.array(fc.nat(1100), { minLength: 1, maxLength: 3 });
  const property = fc.property(sizes, fc.nat(), fc.integer({ min: 1, max: 700 }), async (all, cut, step) => {
    const archive = pack();
    for (const size of all) archive.entry({ name: 'a' }, Buffer.alloc(size, 1));
    archive.finalize();
    const whole = await buffer(archive);
    const length = cut % (whole.length + 1);
    let [start, expected] = [0, length];
    for (const size of all) {
      const next = start + 512 + Math.ceil(size / 512) * 512;
      if (length >= start + 512 + size && length < next) expected = next;
      start = next;
    }
    const starts = Array.from({ length: Math.ceil(length / step) }, (_, index) => index * step);
    const chunks = starts.map((at) => whole.subarray(at, Math.min(at + step, length)));
    assert.deepEqual(await buffer(padded(Readable.from(chunks))), whole.subarray(0, expected));
  });
  await fc.assert(property, { numRuns: 200 });
});
