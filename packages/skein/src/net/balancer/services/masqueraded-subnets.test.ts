import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prefix } from '@skein/netlink';
import * as fc from 'fast-check';
import { coveringSubnets, readSubnets } from './masqueraded-subnets.ts';

test("a few subnets stay as they are, without the task's own part of the address", () => {
  const subnets = coveringSubnets(['172.18.0.3/16', 'fd00:1::3/64', '10.0.1.0/24']);
  assert.deepEqual(subnets, ['10.0.1.0/24', '172.18.0.0/16', 'fd00:1::/64']);
  assert.deepEqual(readSubnets(subnets, 'ipv6'), ['fd00:1::/64']);
});

test('any number of subnets is covered by at most eight', async () => {
  const subnet = fc.tuple(fc.ipV4(), fc.integer({ min: 1, max: 32 })).map((parts) => parts.join('/'));
  const property = fc.property(fc.array(subnet, { maxLength: 60, size: 'max' }), (subnets) => {
    const wider = coveringSubnets(subnets);
    assert.ok(wider.length <= 8, `${wider}`);
    for (const each of subnets)
      assert.ok(
        wider.some((cover) => Prefix.parse(cover).contains(Prefix.parse(each))),
        each,
      );
    assert.deepEqual(readSubnets(wider, 'ipv4'), wider);
  });
  await fc.assert(property, { numRuns: 50 });
});

test('invalid subnets of other nodes never become rules', () => {
  for (const text of ['', 'all', '10.0.0.0/33', '10.0.0.0/8/8', '0.0.0.0/0', '@set'])
    assert.equal(readSubnets(['10.0.1.0/24', text], 'ipv4'), undefined, text);
});
