import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { jsonText } from '../base/index.ts';
import { member, parse } from './json.ts';
import { syntaxError } from './json-errors.ts';

describe('JSON as in Go', () => {
  it('rejects damaged texts as invalid arguments', () => {
    for (const text of ['notjson', '', '{', '{"a" 1}', '"\\x"', '{} {}'])
      assert.throws(() => parse(text), { code: 'InvalidArgument', message: /JSON/ }, text);
  });

  it('reads back whatever it writes, including every digit of 64-bit integers', async () => {
    assert.equal(jsonText({ timeNano: 1_795_477_847_866_535_383n }), '{"timeNano":1795477847866535383}');
    await fc.assert(
      fc.property(fc.bigInt({ min: 2n ** 53n, max: 2n ** 63n - 1n }), (value) => {
        assert.deepEqual(parse(jsonText([value])), [value]);
      }),
    );
    await fc.assert(
      fc.property(fc.jsonValue(), (value) => {
        const text = JSON.stringify(value);
        assert.equal(
          JSON.stringify(parse(text), (_key, each: unknown) => (typeof each === 'bigint' ? Number(each) : each)),
          text,
        );
      }),
    );
  });

  it('finds members by exact name, else by the first that differs only in case', () => {
    const object = { NAME: 1, name: 2, Other: null, __proto__: { inherited: 3 } };
    const found = ['name', 'Name', 'other', 'inherited', 'constructor'].map((name) => member(object, name));
    assert.deepEqual(found, [2, 1, undefined, undefined, undefined]);
  });
});

it('words syntax errors as dockerd 28.5 does', () => {
  for (const [text, words] of [
    ['{', 'invalid JSON: unexpected EOF'],
    ['{"a":"b', 'invalid JSON: unexpected EOF'],
    ['{} x', 'unexpected content after JSON'],
    ['{"a":}', "invalid JSON: invalid character '}' looking for beginning of value"],
    ['{a}', "invalid JSON: invalid character 'a' looking for beginning of object key string"],
  ] as const)
    assert.throws(
      () => parse(text),
      ({ message }: Error) => syntaxError(text, message) === words,
      text,
    );
});
