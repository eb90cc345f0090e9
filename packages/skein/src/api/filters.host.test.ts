import assert from 'node:assert/strict';
import { test } from 'node:test';
import { matchesLabels } from './filters.ts';
import { FakeEngine, fakeOverlay } from './testing/fake-engine.ts';

test("a label filter matches only the object's own labels", () => {
  const labels = { color: 'blue' };
  const matching = ['color', 'color=blue', 'color=red', 'constructor', 'toString'].filter((label) =>
    matchesLabels({ label: [label] }, labels),
  );
  assert.deepEqual(matching, ['color', 'color=blue']);
});

test('volumes are not pruned by age', async () => {
  await using engine = await FakeEngine.start();
  const filters = encodeURIComponent(JSON.stringify({ until: ['24h'] }));
  const { status, json } = await engine.request('POST', `/volumes/prune?filters=${filters}`);
  assert.deepEqual([status, json], [400, { message: "invalid filter 'until'" }]);
});

test('images are listed by age', async (t) => {
  await using engine = await FakeEngine.start();
  const list = t.mock.method(engine.runtime.images, 'list');
  const filters = encodeURIComponent(JSON.stringify({ until: ['1795477843.5'], label: ['a'] }));
  await engine.request('GET', `/images/json?filters=${filters}`);
  assert.deepEqual(list.mock.calls[0]?.arguments[0], { label: ['a'], until: ['1795477843500'] });
});

test('no filter or value can block the engine', { timeout: 20_000 }, async () => {
  await using engine = await FakeEngine.start();
  await engine.request('POST', '/swarm/init', {});
  engine.addContainer('1'.repeat(64), 'a'.repeat(60), fakeOverlay({ id: 'a'.repeat(60), name: 'a'.repeat(60) }));
  const filter = (name: string, value: string): string =>
    `filters=${encodeURIComponent(JSON.stringify({ [name]: [value] }))}`;
  for (const path of ['/containers/json', '/networks', '/volumes']) {
    const { status, text } = await engine.request('GET', `${path}?${filter('name', '^(a+)+b$')}`);
    assert.equal(status, 200, path);
    assert.ok(!text.includes('aaaa'), text);
    assert.equal((await engine.request('GET', `${path}?${filter('name', '((a{99}){99})')}`)).status, 400, path);
  }
  const found = await engine.request('GET', `/containers/json?${filter('name', '^/?a+$')}`);
  assert.ok(found.text.includes('aaaa'), found.text);
  const prune = await engine.request('POST', `/containers/prune?${filter('until', '1'.repeat(12_000))}`);
  assert.equal(prune.status, 200, prune.text);
  const secret = await engine.request('POST', '/secrets/create', { Name: 'x', Data: `${'='.repeat(1 << 20)}x` });
  assert.deepEqual(secret.json, { message: 'illegal base64 data at input byte 0' });
});
