import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkLogConfig, logSettings } from './log-config.ts';

test('log limits are parsed by Docker’s rules', () => {
  const buffered = logSettings({ Type: '', Config: { mode: 'non-blocking', 'max-buffer-size': '1.5k' } });
  assert.equal(buffered.maximumBufferBytes, 1536);
  assert.deepEqual(logSettings({ Type: '', Config: { 'max-size': '1k', 'max-file': '3' } }), {
    maximumBytes: 1000,
    maximumFiles: 3,
    isCompressed: false,
  });
});

test('log options work or are rejected', () => {
  const local = { maximumBytes: 20 * 1024 ** 2, maximumFiles: 5, isCompressed: true };
  assert.deepEqual(logSettings({ Type: 'local', Config: {} }), local);
  const rejected: [string, Record<string, string>, RegExp][] = [
    ['awslogs', {}, /no log driver named 'awslogs' is registered: Skein has json-file/],
    ['json-file', { 'max-sizes': '1k' }, /unknown log opt 'max-sizes' for json-file log driver/],
    ['local', { label: 'a' }, /unknown log opt 'label' for log driver local/],
    ['syslog', { 'cache-disabled': 'true' }, /limit it with cache-max-size/],
    ['', { mode: 'fast' }, /logging mode not supported: fast/],
    ['', { 'max-buffer-size': '1m' }, /only supported with 'mode=non-blocking'/],
    ['', { compress: 'true' }, /compress cannot be true when max-file is less than 2/],
    ['', { 'max-file': '0' }, /max-file cannot be less than 1/],
    ['', { 'max-size': 'ten' }, /invalid size: 'ten'/],
    ['', { 'max-size': '0' }, /max-size must be a positive number/],
    ['', { tag: '{{if .Name}}x' }, /invalid log opt tag/],
  ];
  for (const [Type, Config, message] of rejected) assert.throws(() => checkLogConfig({ Type, Config }), message);
  for (const Type of ['', 'json-file', 'local', 'none']) checkLogConfig({ Type, Config: { 'max-size': '1m' } });
  const Config = { 'cache-max-size': '1k', 'cache-max-file': '1' };
  for (const Type of ['json-file', 'syslog']) checkLogConfig({ Type, Config });
  assert.deepEqual(logSettings({ Type: 'syslog', Config }), {
    maximumBytes: 1000,
    maximumFiles: 1,
    isCompressed: false,
  });
});
