import assert from 'node:assert/strict';
import { test } from 'node:test';
import { packTree, type TreeEntry, unpackTree } from './file-tree.ts';

const directory = (path: string): TreeEntry => ({ path, mode: 0o755 });
const file = (path: string, text = ''): TreeEntry => ({ path, mode: 0o644, contents: Buffer.from(text) });
const link = (path: string): TreeEntry => ({ path, mode: 0o777, link: 'elsewhere' });
const root = directory('.');

test('a tree comes back as it was packed', () => {
  const entries = [
    root,
    directory('a'),
    file('a/b\n', '\n\0'),
    file('empty'),
    link('c'),
    { ...file('d', 'x'), uid: 7 },
  ];
  assert.deepEqual(unpackTree('/x', packTree(entries)), entries);
});

test('no entry lies outside the root, or behind a link', () => {
  const trees = [
    [],
    [link('.')],
    [file('a')],
    [file('.'), file('a')],
    [root, root],
    [root, file('../a')],
    [root, directory('..')],
    [root, file('/a')],
    [root, link('a'), file('a/b')],
    [root, link('a'), file('a')],
    [root, link('a'), directory('a/')],
    [root, { ...file('a'), mode: 0o4755 }],
  ];
  const whole = packTree([file('.', 'text')]);
  for (const packed of [...trees.map(packTree), whole.subarray(0, -1), Buffer.from('text\n'), Buffer.alloc(0)])
    assert.throws(() => unpackTree('/x', packed), /the files for \/x are damaged/, String(packed));
});
