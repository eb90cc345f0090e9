/** Runs the same tests with real sockets and with the simulated transport. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Server, type Socket } from 'node:net';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type BytePort, ByteTransport, SimulatedNetwork, seededRandom, VirtualClock } from '../simulation/index.ts';
import { seedOf } from '../simulation/testing.ts';
import type { Address } from '../wire/index.ts';
import { NetTransport, type Stream, systemSockets, type Transport } from './index.ts';

interface Setup {
  open(): Promise<Transport>;
  /** Waits for a promise, and advances the virtual clock if there is one. */
  wait<T>(settled: Promise<T>): Promise<T>;
}

function real(host: string): Setup {
  return { open: () => NetTransport.open({ host, port: 0 }), wait: (settled) => settled };
}

function simulated(): Setup {
  const clock = new VirtualClock();
  const network = new SimulatedNetwork<BytePort>(clock, seededRandom(seedOf(1)));
  let last = 0;
  return {
    open: async () => new ByteTransport(network, { host: `10.0.0.${++last}`, port: 7946 }),
    wait: async (settled) => {
      let isDone = false;
      const done = (): void => {
        isDone = true;
      };
      settled.then(done, done);
      await clock.until(() => isDone, 5_000, 10);
      return settled;
    },
  };
}

async function readAll(stream: Stream): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for (let chunk = await stream.read(); chunk; chunk = await stream.read()) chunks.push(chunk);
  return Buffer.concat(chunks);
}

const setups = {
  NetTransport: () => real('127.0.0.1'),
  'NetTransport over IPv6': () => real('::1'),
  ByteTransport: simulated,
};

for (const [name, setup] of Object.entries(setups)) {
  test(`${name} delivers packets with their sender's address`, async () => {
    const { open, wait } = setup();
    const [a, b] = [await open(), await open()];
    const received = new Promise<[Address, string]>((resolve) => {
      b.onPacket((from, bytes) => resolve([from, Buffer.from(bytes).toString()]));
    });
    a.sendPacket(b.address, Buffer.from('hello'));
    assert.deepEqual(await wait(received), [a.address, 'hello']);
    await Promise.all([a.close(), b.close()]);
  });

  test(`${name} carries a request and its complete answer on one stream`, async () => {
    const { open, wait } = setup();
    const [a, b] = [await open(), await open()];
    b.onStream((stream) => {
      void (async () => {
        const request = await stream.read();
        await stream.write(Buffer.from(`re: ${Buffer.from(request ?? []).toString()}`));
        stream.end();
      })();
    });
    const exchange = async (): Promise<string> => {
      const stream = await a.dial(b.address, AbortSignal.timeout(60_000));
      await stream.write(Buffer.from('question'));
      const answer = (await readAll(stream)).toString();
      stream.end();
      return answer;
    };
    assert.equal(await wait(exchange()), 're: question');
    await Promise.all([a.close(), b.close()]);
  });

  test(`${name} rejects an aborted dial and a read from a broken stream`, async () => {
    const { open, wait } = setup();
    const [a, b] = [await open(), await open()];
    const controller = new AbortController();
    const dial = a.dial({ host: b.address.host, port: 1 }, controller.signal);
    controller.abort(new Error('given up'));
    await assert.rejects(wait(dial), /given up/);
    b.onStream(() => {});
    const read = async (): Promise<void> => {
      const stream = await a.dial(b.address, AbortSignal.timeout(60_000));
      const pending = stream.read();
      stream.destroy(new Error('broken'));
      await pending;
    };
    await assert.rejects(wait(read()), /broken/);
    await Promise.all([a.close(), a.close(), b.close()]);
  });
}

test('connections during the opening of a transport are closed, and do not prevent it from closing', {
  timeout: 60_000,
}, async () => {
  let early: Socket | undefined;
  const bindUdp = async (at: Address): ReturnType<typeof systemSockets.bindUdp> => {
    early = connect(at);
    await once(early, 'connect');
    await sleep(50);
    return systemSockets.bindUdp(at);
  };
  const transport = await NetTransport.open({ host: '127.0.0.1', port: 0, sockets: { ...systemSockets, bindUdp } });
  transport.onStream((stream) => stream.end());
  const stream = await transport.dial(transport.address, AbortSignal.timeout(60_000));
  assert.equal(await stream.read(), undefined, 'later connections are served');
  stream.end();
  await transport.close();
  early?.destroy();
});

test('closing a transport aborts pending dials and prevents new ones', { timeout: 60_000 }, async () => {
  // The lookup of this name never finishes, so the socket stays in the connecting state.
  const connectTcp = (): Socket => connect({ host: 'peer.invalid', port: 9, lookup: () => {} });
  const transport = await NetTransport.open({ host: '127.0.0.1', port: 0, sockets: { ...systemSockets, connectTcp } });
  const to = { host: '192.0.2.1', port: 7946 };
  const rejected = assert.rejects(transport.dial(to, AbortSignal.timeout(60_000)), /closed/);
  await transport.close();
  await rejected;
  await assert.rejects(transport.dial(to, AbortSignal.timeout(60_000)), /closed/);
});

test('a transport that is bound to all addresses serves IPv4 and IPv6 peers, and sees their real addresses', async () => {
  const everywhere = await NetTransport.open({ host: '0.0.0.0', port: 0 });
  const { port } = everywhere.address;
  for (const host of ['127.0.0.1', '::1']) {
    const peer = await NetTransport.open({ host, port: 0 });
    const packet = (at: Transport) =>
      new Promise<Address>((resolve) => {
        at.onPacket(resolve);
      });
    const atEverywhere = packet(everywhere);
    peer.sendPacket({ host, port }, Buffer.from('hello'));
    assert.deepEqual(await atEverywhere, peer.address);
    const atPeer = packet(peer);
    everywhere.sendPacket(peer.address, Buffer.from('hello'));
    assert.deepEqual(await atPeer, { host, port });
    const accepted = new Promise<Stream>((resolve) => everywhere.onStream(resolve));
    const dialled = await peer.dial({ host, port }, AbortSignal.timeout(60_000));
    assert.equal((await accepted).remote.host, host);
    dialled.destroy();
    await peer.close();
  }
  await everywhere.close();
});

test('a transport survives socket errors, even while it opens, and logs each error once', async () => {
  const emfile = Object.assign(new Error('accept EMFILE'), { code: 'EMFILE' });
  const servers: Server[] = [];
  const logged: string[] = [];
  const ignore = (): void => {};
  const transport = await NetTransport.open({
    host: '127.0.0.1',
    port: 0,
    logger: { debug: ignore, info: ignore, warn: (message) => logged.push(message) },
    sockets: {
      ...systemSockets,
      listenTcp: async (at) => {
        const server = await systemSockets.listenTcp(at);
        servers.push(server);
        return server;
      },
      bindUdp: (at) => {
        servers[0]?.emit('error', emfile);
        return systemSockets.bindUdp(at);
      },
    },
  });
  for (let connection = 0; connection < 100; connection++) servers[0]?.emit('error', emfile);
  transport.onStream((stream) => stream.end());
  const stream = await transport.dial(transport.address, AbortSignal.timeout(60_000));
  assert.equal(await stream.read(), undefined);
  stream.end();
  await transport.close();
  assert.deepEqual(logged, ['gossip socket error']);
});
