import assert from 'node:assert/strict';
import { test } from 'node:test';
import { arrange } from '../layout/arrange.ts';
import { maximumBoxes, pictureOf, type Wish } from './picture.ts';
import { problemsOf } from './problems.ts';
import { clusterOf, failingFlow, flow, service } from './testing.ts';

const roles = ['web', 'api', 'db', 'cache'];
const stacks = (count: number): string[] => Array.from({ length: count }, (_, index) => `stack${index}`);

function wish(services: readonly string[], flows: Wish['flows'], more: Partial<Wish> = {}): Wish {
  const cluster = clusterOf(services.map((name) => service(name)));
  const findings = flows
    .filter(({ state }) => state === 'failing')
    .map((each) => ({ check: 'traffic', severity: 'fail', subject: '', remedy: '', flow: each }) as const);
  const problems = problemsOf({ cluster, flows, findings });
  return { cluster, flows, problems, unfolded: new Map(), filter: '', ...more };
}

const ids = ({ boxes }: { readonly boxes: readonly { readonly id: string }[] }): string[] =>
  boxes.map(({ id }) => id).sort();

test('few services have a box each, many are folded into their stacks, and those that fail are not', () => {
  const small = pictureOf(wish(['shop_web', 'shop_db', 'mail'], [flow('shop_web', 'shop_db')]));
  assert.deepEqual(ids(small), ['service mail', 'service shop_db', 'service shop_web']);
  const many = stacks(30).flatMap((stack) => roles.map((role) => `${stack}_${role}`));
  const large = pictureOf(wish(many, [failingFlow('stack7_web', 'stack7_db')]));
  assert.deepEqual(
    large.boxes.filter(({ kind }) => kind === 'service').map(({ services }) => services[0]),
    roles.map((role) => `stack7_${role}`),
  );
  assert.equal(large.boxes.length, 29 + roles.length);
});

test('the map has at most 60 boxes, even if the user unfolds everything', () => {
  const many = stacks(50).flatMap((stack) => roles.map((role) => `${stack}_${role}`));
  const unfolded = new Map(stacks(50).map((stack) => [stack, true]));
  for (const filter of ['', 'stack']) {
    const { boxes, everywhere } = pictureOf(wish(many, [], { unfolded, filter }));
    assert.equal(boxes.length + everywhere.length, maximumBoxes);
    assert.equal(boxes.at(-1)?.services.length, many.length - maximumBoxes + 1);
  }
});

test('a service that talks to most others moves to the margin, but not its failing connections', () => {
  const services = Array.from({ length: 12 }, (_, index) => `s${index}`);
  const flows = services.map((name) => flow('proxy', name));
  const quiet = pictureOf(wish(['proxy', ...services], flows));
  assert.deepEqual([quiet.everywhere.map(({ title }) => title), quiet.edges], [['proxy'], []]);
  const loud = pictureOf(wish(['proxy', ...services], [...flows.slice(1), failingFlow('proxy', 's0')]));
  assert.deepEqual(
    loud.edges.map(({ from, to }) => [from, to]),
    [['service proxy', 'service s0']],
  );
});

test('a filter shows what matches, and its neighbours', () => {
  const flows = [flow('web', 'api'), flow('api', 'db'), flow('mail', 'queue')];
  const { boxes } = pictureOf(wish(['web', 'api', 'db', 'mail', 'queue'], flows, { filter: 'WE' }));
  assert.deepEqual(ids({ boxes }), ['service api', 'service web']);
});

test('boxes do not overlap, and those of a stack are in its frame', () => {
  const names = [...roles.map((role) => `shop_${role}`), ...roles.map((role) => `blog_${role}`), 'mail', 'log'];
  const flows = [
    flow('shop_web', 'shop_api'),
    flow('shop_api', 'shop_db'),
    flow('shop_api', 'mail'),
    flow('blog_web', 'blog_db'),
  ];
  const { boxes, edges } = pictureOf(wish(names, flows));
  const placed = arrange({ boxes, edges, boxWidth: 120, room: { width: 900, height: 700 } });
  const areas = Object.entries(placed.boxes);
  assert.equal(areas.length, names.length);
  for (const [id, area] of areas) {
    assert.ok(area.x >= 0 && area.x + area.width <= placed.width, id);
    assert.ok(area.y >= 0 && area.y + area.height <= placed.height, id);
    for (const [other, { x, y, width, height }] of areas)
      if (id < other)
        assert.ok(
          x >= area.x + area.width || area.x >= x + width || y >= area.y + area.height || area.y >= y + height,
          `${id} is on ${other}`,
        );
    const frame = placed.frames[/^service (\w+)_/.exec(id)?.[1] ?? ''];
    if (frame) assert.ok(area.x > frame.x && area.y > frame.y && area.y + area.height < frame.y + frame.height, id);
  }
});
