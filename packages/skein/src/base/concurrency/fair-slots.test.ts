import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { FairSlots, type Release } from './fair-slots.ts';

test('an owner may use all slots until another needs one, and then loses its oldest', () => {
  const slots = new FairSlots<string>(4);
  const revoked: string[] = [];
  const take = (owner: string, name: string): Release | undefined => slots.take(owner, () => revoked.push(name));
  const releases = ['a1', 'a2', 'a3', 'a4'].map((name) => take('a', name));
  assert.ok(releases.every((release) => release !== undefined));
  assert.equal(take('a', 'a5'), undefined, 'no free slot');
  assert.ok(take('b', 'b1'));
  assert.ok(take('b', 'b2'));
  assert.equal(take('b', 'b3'), undefined, 'each has two');
  assert.deepEqual(revoked, ['a1', 'a2']);
  releases[0]?.();
  assert.equal(take('b', 'b3'), undefined, 'a revoked slot is released only once');
  releases[2]?.();
  assert.ok(take('b', 'b3'), 'a free slot is for anybody');
});

test('the limit holds whatever happens, and an owner without a slot always gets one', async () => {
  const step = fc.record({ owner: fc.nat(5), isTake: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const slots = new FairSlots<number>(8);
      const held = new Map<symbol, { owner: number; release: Release }>();
      for (const { owner, isTake } of steps) {
        const own = [...held.values()].filter((slot) => slot.owner === owner);
        if (!isTake) {
          own[0]?.release();
          for (const [id, slot] of held) if (slot === own[0]) held.delete(id);
          continue;
        }
        const id = Symbol();
        const release = slots.take(owner, () => held.delete(id));
        if (release !== undefined) held.set(id, { owner, release });
        else assert.ok(own.length > 0, `owner ${owner} has none and gets none`);
        assert.ok(held.size <= 8, `${held.size} in use`);
      }
    }),
  );
});

test('a released slot goes to the waiting owner with the fewest; the impatient and those beyond the bound get none', async () => {
  const slots = new FairSlots<string>(3, 2);
  const ignore = (): void => undefined;
  const [first, second] = [slots.take('a', ignore), slots.take('a', ignore)];
  const third = slots.take('b', ignore);
  const waiting = [slots.wait('a', ignore, 10_000), slots.wait('a', ignore, 50)];
  assert.equal(await slots.wait('a', ignore, 10_000), undefined, 'two wait already');
  const other = slots.wait('b', ignore, 10_000);
  third?.();
  const fourth = await other;
  assert.ok(fourth, 'b has fewer than a, which waited longer');
  first?.();
  assert.ok(await waiting[0]);
  assert.equal(await waiting[1], undefined, 'its patience is over');
  const last = slots.wait('a', ignore, 10_000);
  slots.revokeAll('a');
  assert.equal(await last, undefined, 'its owner has gone');
  second?.();
  fourth();
  assert.ok(slots.take('c', ignore));
});
