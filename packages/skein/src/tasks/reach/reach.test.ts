import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { SkeinError, silentLogger } from '../../base/index.ts';
import { partOf } from '../../base/testing.ts';
import { managerRole, workerRole } from '../../swarm/identity/index.ts';
import { startSwarm, type TestNode } from '../../swarm/rpc/testing.ts';
import type { LocalTasks } from './local-tasks.ts';
import { assignPackets, packetBlock } from './pcapng.ts';
import { captureChannel, connectChannel, frames } from './protocol.ts';
import { frameReader } from './relay.ts';
import { serveReach } from './server.ts';

test('only a manager may connect to a task, or capture its packets', async (context) => {
  const [target, manager, worker] = await startSwarm(context, 91, [workerRole, managerRole, workerRole]);
  const state = (): never => {
    throw new SkeinError('NotFound', 'No such container');
  };
  serveReach({
    queries: target.queries,
    runtime: partOf<LocalTasks['runtime']>({ state }),
    network: partOf<LocalTasks['network']>({}),
    mayOrder: (caller) => caller.manager,
    logger: silentLogger(),
  });
  const request = {
    taskId: 'task',
    port: 80,
    snapshot: 96,
    filter: [{ code: 6, jumpTrue: 0, jumpFalse: 0, value: 1 }],
  };
  for (const name of [connectChannel, captureChannel]) {
    const ask = async ({ queries }: TestNode): Promise<void> => {
      using channel = await queries.open(target.nodeId, name, request, context.signal);
      await channel.expect(frames.opened);
    };
    await assert.rejects(ask(worker), { code: 'PermissionDenied', message: /only managers may reach into tasks/ });
    await assert.rejects(ask(manager), { code: 'NotFound', message: 'the task does not run' });
  }
});

const blockOf = (data: Uint8Array): Buffer => packetBlock({ timestamp: 1n << 60n, direction: 'in', data, length: 99 });
const blocks = fc.array(fc.uint8Array({ maxLength: 40 }).map(blockOf), { minLength: 1, maxLength: 5 });

test("a node's packets get their interface, up to the count", async () => {
  const holds = (sent: Buffer[], most: number): void => {
    const assigned = assignPackets(Buffer.concat(sent), 7, most);
    const kept = sent.slice(0, most);
    for (const block of kept) block.writeUInt32LE(7, 8);
    assert.deepEqual(assigned, { blocks: Buffer.concat(kept), count: kept.length });
  };
  await fc.assert(fc.property(blocks, fc.nat(6), holds));
});

test('a block that is cut, or has another type or length, is refused', async () => {
  const holds = (data: Uint8Array, place: number): void => {
    const whole = blockOf(data);
    const changed = [0, 4, 21, whole.length - 4].map((at) => Buffer.from(whole).fill(0xfd, at, at + 1));
    for (const bytes of [whole.subarray(0, 1 + (place % (whole.length - 1))), ...changed])
      assert.throws(() => assignPackets(bytes, 0, 9), { message: 'the node sent a malformed packet' });
  };
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 40 }), fc.nat(), holds));
});

test("a connection's frames are read wherever they are cut", async () => {
  const holds = (payloads: Uint8Array[], step: number): void => {
    const wire = Buffer.concat(payloads.flatMap((bytes) => [Buffer.of(0, 0, bytes.length >> 8, bytes.length), bytes]));
    const shown = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex') || 'end';
    let read = '';
    const reader = frameReader((piece) => {
      read += shown(piece);
    });
    for (let at = 0; at < wire.length; at += step) reader(wire.subarray(at, at + step));
    assert.equal(read, payloads.map(shown).join(''));
  };
  const payload = fc.oneof(fc.uint8Array({ maxLength: 3 }), fc.uint8Array({ minLength: 250, maxLength: 300 }));
  await fc.assert(fc.property(fc.array(payload), fc.integer({ min: 1, max: 20 }), holds));
});
