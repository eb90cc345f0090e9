import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkTag, expandTag, requireTag } from './log-tag.ts';

const tagged = (tag: string) => ({
  id: 'a'.repeat(64),
  name: 'web',
  imageId: `sha256:${'b'.repeat(64)}`,
  created: '2026-01-02T03:04:05Z',
  config: { Image: 'nginx:1', Labels: {}, Env: [], Entrypoint: [], Cmd: ['nginx'] },
  hostConfig: { LogConfig: { Type: '', Config: { tag } } },
});

test('a tag with bad syntax or an unknown field is rejected at once', () => {
  assert.throws(() => checkTag('{{.Name'), /invalid log opt tag: .*unclosed action/);
  assert.throws(() => checkTag('{{.Nome}}'), /can't evaluate field Nome/);
});

test('a tag that fails for this container stops its start, but not the log of a running one', () => {
  const tag = '{{index (split .Name ".") 1}}';
  checkTag(tag);
  assert.equal(expandTag(tag, { ...tagged(tag), name: 'web.7' }), '7');
  assert.throws(() => requireTag(tagged(tag)), /invalid log opt tag: .*out of range/);
  assert.match(expandTag(tag, tagged(tag)), /^a{12} \(.*out of range/);
});

test('a tag cannot fill the memory', () => {
  assert.throws(() => requireTag(tagged('{{range 1000000}}{{$.FullID}}{{end}}')), /invalid log opt tag/);
});
