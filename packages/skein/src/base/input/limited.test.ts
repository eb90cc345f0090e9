import assert from 'node:assert/strict';
import { mkdtempDisposableSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { readBytes, readEnvironmentFile, readStandardInput } from './files.ts';
import { inputLimits } from './limited.ts';

const { secret } = inputLimits;

test('a file of the largest size is read whole, and a larger one is refused with its size', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'skein-limited-'));
  const path = join(folder.path, 'dump');
  for (const size of [0, 1, 511_999]) {
    writeFileSync(path, Buffer.alloc(size, 'abc'));
    assert.deepEqual(readBytes(path, secret), Buffer.alloc(size, 'abc'));
  }
  // No buffer can hold the second size, so only a refusal before the reading has this message.
  for (const size of [512_000, 2 ** 36]) {
    truncateSync(path, size);
    const message = `${path} is too large (${size} bytes): secret data must be less than 512000 bytes: put larger data into a volume or an image`;
    assert.throws(() => readBytes(path, secret), { message });
  }
  assert.throws(() => readEnvironmentFile(path), /too large \(68719476736 bytes\).* is 64MiB/);
});

test('a file without a size is read up to the limit', () => {
  assert.throws(() => readBytes('/dev/zero', secret), /\/dev\/zero is too large: secret data/);
  assert.match(String(readBytes('/proc/self/status', secret)), /^Name:.*VmRSS/s);
});

test('standard input is read up to the limit', async () => {
  let sent = 0;
  function* chunks(count: number) {
    for (sent = 0; sent < count; sent++) yield Buffer.alloc(1000);
  }
  const read = (count: number) =>
    readStandardInput({ stdin: Readable.from(chunks(count)), signal: new AbortController().signal }, secret);
  assert.equal((await read(511)).length, 511_000);
  await assert.rejects(read(Number.POSITIVE_INFINITY), /standard input is too large: secret data/);
  assert.ok(sent < 600, `${sent} chunks were read`);
});
