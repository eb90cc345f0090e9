/**
 * TCP attacks by hosts without the gossip key. The sockets are real, and attackers use their own loopback addresses.
 */
import assert from 'node:assert/strict';
import { connect, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { VirtualClock } from '../simulation/index.ts';
import { NetTransport } from '../transport/index.ts';
import { FRAME_HEADER_SIZE, Keyring, MAX_FRAME, MessageType } from '../wire/index.ts';
import { Memberlist } from './index.ts';

const keyring = new Keyring([new Uint8Array(16).fill(7)]);

async function node(t: TestContext, host: string, port = 0, message = (): void => {}): Promise<Memberlist> {
  const transport = await NetTransport.open({ host, port });
  // The clock stands still, so members have to get through without any stranger's stream timing out.
  const memberlist = new Memberlist({
    name: host,
    clock: new VirtualClock(),
    transport,
    keyring,
    delegate: { message },
  });
  memberlist.start();
  t.after(() => memberlist.close());
  return memberlist;
}

/** Keeps `count` connections open, each with an incomplete frame. Closed connections are replaced at once. */
function holdFrames(t: TestContext, to: Memberlist, localAddress: string, count: number) {
  const header = Buffer.alloc(FRAME_HEADER_SIZE);
  header[0] = MessageType.encrypt;
  header.writeUInt32BE(MAX_FRAME, 1);
  const open = new Set<Socket>();
  let opened = 0;
  let stopped = false;
  const begin = (): void => {
    if (stopped) return;
    const socket = connect({ host: to.self.address.host, port: to.self.address.port, localAddress });
    open.add(socket);
    socket.on('error', () => {});
    socket.once('connect', () => opened++);
    socket.once('close', () => {
      open.delete(socket);
      setImmediate(begin);
    });
    socket.write(header);
    socket.write(Buffer.alloc(1_000));
  };
  for (let index = 0; index < count; index++) begin();
  t.after(() => {
    stopped = true;
    for (const socket of open) socket.destroy();
  });
  return { opened: () => opened };
}

for (const [what, attackers] of Object.entries({
  'another address': ['127.0.0.66'],
  'many addresses': Array.from({ length: 50 }, (_, index) => `127.0.66.${index + 1}`),
  'the address of a member, as behind one NAT': ['127.0.0.3'],
})) {
  test(`half-sent frames from ${what} do not keep members out`, { timeout: 120_000 }, async (t) => {
    let received = 0;
    const victim = await node(t, '127.0.0.2', 0, () => received++);
    const member = await node(t, '127.0.0.3', victim.self.address.port);
    await member.join(['127.0.0.2']);
    const held = attackers.map((address) => holdFrames(t, victim, address, Math.ceil(300 / attackers.length)));
    const opened = (): number => held.reduce((sum, each) => sum + each.opened(), 0);
    while (opened() < 300) await new Promise((resolve) => setTimeout(resolve, 10));
    const start = performance.now();
    for (let message = 0; message < 20; message++)
      await member.sendUserStream(victim.self.address, Buffer.from(`${message}`));
    // User messages have no answer. The push/pull proves that the victim still responds.
    await member.join(['127.0.0.2']);
    const took = performance.now() - start;
    t.diagnostic(`${received} of 20 messages, ${Math.round(took)} ms, ${opened()} connections of strangers`);
    assert.ok(received >= 19, `${received} of 20 messages arrived`);
  });
}
