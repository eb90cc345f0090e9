import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestClock } from '../../base/time/testing-clock.ts';
import { maximumFollowers, PullSources, recentMs, type SourceRequest } from './sources.ts';

function leader() {
  const clock = new TestClock();
  const sources = new PullSources(clock);
  const ask = (nodeId: string, rest: Partial<SourceRequest> = {}) =>
    sources.choose({ key: 'app', nodeId, failed: [], running: new Set(), isUsable: () => true, ...rest });
  return { clock, ask };
}

test('of many nodes that ask at once, one uses the registry, and no source gets more than a few', () => {
  const { ask } = leader();
  const chosen = Array.from({ length: 500 }, (_, index) => ask(`n${index}`));
  const load = Map.groupBy(chosen, (source) => source);
  assert.equal(load.get(undefined)?.length, 1);
  assert.equal(Math.max(...[...load.values()].map(({ length }) => length)), maximumFollowers);
  assert.equal(ask('n1', { key: 'other' }), undefined);
});

test('a later node gets one that runs the image, also from a new leader, and never one that is down', () => {
  const { ask, clock } = leader();
  assert.deepEqual([ask('a'), ask('b')], [undefined, 'a']);
  clock.advance(60 * recentMs);
  assert.equal(ask('c', { running: new Set(['b']) }), 'b');
  assert.equal(ask('d', { isUsable: (id) => id === 'a' }), 'a');
  assert.equal(leader().ask('c', { running: new Set(['b']) }), 'b');
});

test('when a source fails, one of its followers takes its place', () => {
  const { ask } = leader();
  for (const id of ['a', 'b', 'c']) ask(id);
  assert.deepEqual([ask('b', { failed: ['a'] }), ask('c', { failed: ['a'] }), ask('d')], ['c', undefined, 'b']);
});

test('nodes that all begin again never wait for each other', () => {
  const { ask } = leader();
  const nodes = ['a', 'b', 'c', 'd', 'e'];
  const sources = new Map<string, string | undefined>();
  for (const id of [...nodes, ...nodes, ...nodes.toReversed()]) {
    sources.set(id, ask(id));
    const end = nodes.reduce<string | undefined>((each) => each && sources.get(each), id);
    assert.equal(end, undefined, JSON.stringify([...sources]));
  }
});

test('the leader forgets the oldest of many images', () => {
  const { ask } = leader();
  for (let image = 0; image < 1_000; image++) ask('a', { key: String(image) });
  assert.deepEqual([ask('b', { key: '999' }), ask('b', { key: '0' })], ['a', undefined]);
});
