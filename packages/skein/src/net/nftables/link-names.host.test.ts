import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NetworkNamespace, Nftables } from '@skein/netlink';
import * as fc from 'fast-check';
import { exactLink, isMatchableLink, matchedLink } from './link-names.ts';

test('the kernel lists every matchable name as it was written, and never as a wildcard', async () => {
  using namespace = NetworkNamespace.temporary();
  using nft = Nftables.open(namespace);
  const table = { family: 'ip', name: 'names' } as const;
  const inTable = { family: 'ip', table: table.name } as const;
  const text = fc.string({ unit: fc.constantFrom(...'e1**\\@$"{;#é'), minLength: 1, maxLength: 16, size: 'max' });
  const names = [...(await fc.sample(text, { numRuns: 500 })).filter(isMatchableLink), '*', 'e*'];
  const rules = names.map((name) => [
    { match: { op: '==', left: { meta: { key: 'iifname' } }, right: exactLink(name) } },
  ]);
  nft.replaceTable(table, [
    { chain: { ...inTable, name: 'all' } },
    ...rules.map((expr) => ({ rule: { ...inTable, chain: 'all', expr } })),
  ]);
  assert.deepEqual(
    nft.list(table).flatMap((object) => ('rule' in object ? [object.rule.expr] : [])),
    rules,
  );
  for (const name of names) {
    assert.doesNotMatch(exactLink(name), /(?<!\\)\*$/);
    assert.equal(matchedLink(exactLink(name)), name);
  }
});
