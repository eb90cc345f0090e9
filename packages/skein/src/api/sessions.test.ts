import assert from 'node:assert/strict';
import { test } from 'node:test';
import { splitChunks } from './sessions.ts';

test('a chunked body is complete only with its last byte, and what follows it is input', () => {
  for (const end of ['0\r\n\r\n', '000;a=b\r\nTrailer: x\r\n\r\n']) {
    const whole = `5\r\n0\r\n\r\n\r\nA;name\r\n0123456789\r\n${end}`;
    for (let length = 0; length < whole.length; length++)
      assert.equal(splitChunks(Buffer.from(whole.slice(0, length))), undefined, `after ${length} bytes`);
    const parts = splitChunks(Buffer.from(`${whole}typed\r\n`));
    assert.deepEqual([String(parts?.body), String(parts?.rest)], ['0\r\n\r\n0123456789', 'typed\r\n']);
  }
});

test('malformed chunks are rejected', () => {
  for (const text of ['x\r\n', '-1\r\n', '\r\n', '123456789\r\n', '1\r\nab\r\n'])
    assert.throws(() => splitChunks(Buffer.from(text)), { code: 'InvalidArgument' }, text);
});
