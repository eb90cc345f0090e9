import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { newProbeMarks, ProbeSocket } from '@skein/netlink';
import { TestUnderlay } from '../../net/overlay/testing.ts';
import { DropWatch } from './drops.ts';

test('the kernel says why and where it drops a marked packet, and nothing about others', async () => {
  await using underlay = new TestUnderlay('drops');
  const [left, right] = [await underlay.addHost(), await underlay.addHost()];
  const [marks, others] = [newProbeMarks(), newProbeMarks()];
  using watch = new DropWatch(marks);
  const send = (set: typeof marks): void => {
    using probes = ProbeSocket.open(left.namespace, left.vtep, set);
    probes.send({ index: 0, kind: 'syn', destination: right.vtep, destinationPort: 9, sourcePort: 61_000 });
  };
  send(others);
  await sleep(20);
  assert.deepEqual(watch.read(), []);
  send(marks);
  await sleep(20);
  const drops = watch.read().filter(({ namespace }) => BigInt(namespace) === right.namespace.inode);
  assert.deepEqual(
    drops.map(({ reason }) => reason),
    ['NO_SOCKET'],
  );
});
