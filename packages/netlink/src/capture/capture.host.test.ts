import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { after, test } from 'node:test';
import { ioctl } from '../kernel/libc.ts';
import { newProbeMarks } from '../probe/marks.ts';
import { ProbeSocket } from '../probe/probe-socket.ts';
import { RouteSocket } from '../route/route-socket.ts';
import { udpSocketIn } from '../sockets.ts';
import { TestNamespaces } from '../testing.ts';
import { decodeFrame } from './decode.ts';
import { type CapturedFrame, PacketSocket } from './packet-socket.ts';
import { encodePcap } from './pcap.ts';

/** linux/if_tun.h */
const TUNSETIFF = 0x400454ca;
const [IFF_TUN, IFF_NO_PI] = [0x0001, 0x1000];

const namespaces = new TestNamespaces('capture');
after(() => namespaces[Symbol.dispose]());
const [left, right] = namespaces.pair('left', 'right');

const holds = (text: string) => (frame: CapturedFrame) => Buffer.from(frame.data).includes(text);

/** Sends a datagram from left to right. */
async function send(text: string): Promise<void> {
  const sender = await udpSocketIn(left, { address: '10.99.0.1', port: 0 });
  await new Promise((resolve) => sender.send(text, 9, '10.99.0.2', resolve));
  sender.close();
}

/** Collects frames until one satisfies `last`. */
async function until(capture: PacketSocket, last: (frame: CapturedFrame) => boolean): Promise<CapturedFrame[]> {
  const frames: CapturedFrame[] = [];
  for await (const frame of capture.frames(AbortSignal.timeout(60_000))) {
    frames.push(frame);
    if (last(frame)) break;
  }
  return frames;
}

test('a frame is captured at both ends of a veth pair, with its direction', async () => {
  using leaving = PacketSocket.open(left, 'eth0');
  using arriving = PacketSocket.open(right, 'eth0');
  const before = BigInt(Date.now() - 1000) * 1_000_000n;
  await send('marked');
  const out = (await until(leaving, holds('marked'))).at(-1);
  const arrived = (await until(arriving, holds('marked'))).at(-1);
  assert.equal(out?.direction, 'out');
  assert.equal(arrived?.direction, 'in');
  assert.deepEqual(out?.data, arrived?.data);
  // Ethernet 14, IPv4 20, UDP 8 bytes
  assert.equal(arrived?.length, 14 + 20 + 8 + 'marked'.length);
  assert.ok(arrived && arrived.timestamp > before && arrived.timestamp < before + 60_000_000_000n);
  assert.equal(arriving.dropped, 0);
});

test("'any' captures all links, and a snap length truncates the data but not the reported length", async () => {
  using capture = PacketSocket.open(right, 'any', { snapLength: 14 });
  await send('cut');
  const length = 14 + 20 + 8 + 'cut'.length;
  const frame = (await until(capture, (seen) => seen.length === length)).at(-1);
  assert.equal(frame?.data.length, 14);
  using routes = RouteSocket.open(right);
  assert.equal(frame?.index, routes.links.get('eth0')?.index);
});

test('packets of a link without Ethernet headers get one, and their marks are found', async (t) => {
  const device = left.run(() => openSync('/dev/net/tun', 'r+'));
  t.after(() => closeSync(device));
  const request = Buffer.alloc(40);
  request.write('tunnel');
  request.writeUInt16LE(IFF_TUN | IFF_NO_PI, 16);
  ioctl(device, TUNSETIFF, request, 'create a tun device');
  using routes = RouteSocket.open(left);
  const index = routes.links.get('tunnel')?.index ?? assert.fail();
  routes.links.set(index, { up: true });
  routes.addresses.add({ index, address: '10.98.0.1', prefixLength: 24 });
  const marks = newProbeMarks();
  using capture = PacketSocket.open(left, 'tunnel', { marks });
  using probes = ProbeSocket.open(left, '10.98.0.1', marks);
  probes.send({ index: 0, kind: 'ack', destination: '10.98.0.2', destinationPort: 9, sourcePort: 61_000 });
  const frame = (await until(capture, () => true)).at(-1) ?? assert.fail();
  const types = decodeFrame(frame.data).map(({ type }) => type);
  assert.deepEqual([types, frame.length], [['ethernet', 'ipv4', 'tcp'], 14 + 20 + 20]);
});

test('a capture continues after its link was down', async () => {
  using capture = PacketSocket.open(right, 'eth0');
  using routes = RouteSocket.open(right);
  const index = routes.links.get('eth0')?.index ?? 0;
  routes.links.set(index, { up: false });
  capture.drain();
  routes.links.set(index, { up: true });
  await send('again');
  assert.ok((await until(capture, holds('again'))).some(holds('again')));
});

test('frames sent before the capture are not included, and drain does not wait', () => {
  using capture = PacketSocket.open(right, 'lo');
  assert.deepEqual(capture.drain(), []);
});

test('capturing an unknown link fails with ENODEV, and a closed capture throws', () => {
  assert.throws(() => PacketSocket.open(left, 'none'), { name: 'SystemError', code: 'ENODEV' });
  const capture = PacketSocket.open(left, 'lo');
  capture[Symbol.dispose]();
  capture[Symbol.dispose]();
  assert.throws(() => capture.drain(), TypeError);
});

test('tcpdump can read the pcap file', async (context) => {
  if (spawnSync('tcpdump', ['--version']).status !== 0) return context.skip('tcpdump is not installed');
  using capture = PacketSocket.open(right, 'eth0');
  await send('for tcpdump');
  const frames = (await until(capture, holds('for tcpdump'))).filter(holds('for tcpdump'));
  const { stdout, stderr } = spawnSync('tcpdump', ['-nr', '-'], { input: encodePcap(frames), encoding: 'utf8' });
  assert.match(stdout, /IP 10\.99\.0\.1\.\d+ > 10\.99\.0\.2\.9: UDP, length 11/, stderr);
});
