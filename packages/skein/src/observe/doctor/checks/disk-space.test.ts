import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DiskConsumer } from '../../model/disk-contents.ts';
import { lowSpace } from './disk-space.ts';

function finding(free: number, ...consumers: DiskConsumer[]): string {
  const disks = [{ path: '/data', size: 1000, free, inodes: 0, freeInodes: 0 }];
  const [found] = lowSpace({
    node: { id: '', hostname: 'node2', address: '', dataPath: '', manager: false },
    usage: { cpu: { count: 1, seconds: 0, busy: null }, memory: { total: 1, available: 1 }, disks },
    diskContents: { path: '/data', consumers, cleansUp: false },
  });
  return found ? [found.severity, found.subject, found.cause, found.remedy].join(' | ') : '';
}

test('a disk with little space names what takes the room, and the gentlest remedy that is enough', () => {
  const volume = { kind: 'volume', name: 'db', bytes: 700 } as const;
  const log = { kind: 'log', name: 'web', path: '/my data/log', isRotated: false, bytes: 800 } as const;
  assert.equal(finding(150, volume), '');
  assert.match(
    finding(100, volume, { kind: 'build cache', bytes: 49 }),
    /^warn .* almost full .* volume db .* volume move db/,
  );
  assert.match(finding(100, volume, { kind: 'build cache', bytes: 50 }), /volume db .* build cache .* builder prune/);
  assert.match(finding(100, { kind: 'unused images', bytes: 700 }), /unused images .* "disk-cleanup": true/);
  assert.match(
    finding(0, log, { kind: 'build cache', bytes: 200 }),
    /^fail .* is full .* truncate -s 0 '\/my data\/log' #/,
  );
  assert.match(finding(0), /what takes the room is unknown.* skein system df --cluster$/);
});
