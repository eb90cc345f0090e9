import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import * as fc from 'fast-check';
import * as z from 'zod';
import { json, readStored } from './reader.ts';

test('a record keeps unknown members, and is damaged wherever it is cut off', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-reader-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'record.json');
  const read = (text: string) => {
    writeFileSync(path, text);
    return readStored(path, json(z.looseObject({ key: z.string() })), 'remove it');
  };
  const property = fc.property(fc.string(), fc.jsonValue(), fc.nat(), (key, unknown, cut) => {
    const text = JSON.stringify({ key, unknown });
    assert.equal(JSON.stringify(read(text)), text);
    assert.throws(
      () => read(text.slice(0, cut % text.length)),
      /record\.json is damaged: .* it is (empty|not valid JSON)\.$/,
    );
  });
  await fc.assert(property);
});
