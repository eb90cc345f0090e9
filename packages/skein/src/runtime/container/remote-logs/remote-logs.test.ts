import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { decode, decodeMultiStream, type ExtData, encode } from '@msgpack/msgpack';
import { pino } from 'pino';
import { RepeatedMessages, silentLogger } from '../../../base/index.ts';
import { eventually } from '../../../base/testing.ts';
import { formatTime, nowNanoseconds } from '../../../base/time/timestamps.ts';
import { LogFile } from '../../logs/log-file.ts';
import { checkLogConfig } from '../process/log-config.ts';
import { LogShipper, remoteDrivers } from './index.ts';
import { openTarget } from './target.ts';
import type { LogMessage, LogOrigin } from './types.ts';

const time = 1_700_000_000_123_456_789n;
const origin: LogOrigin = {
  containerId: 'c'.repeat(64),
  containerName: 'web.1.x',
  imageId: 'sha256:1',
  imageName: 'nginx',
  command: 'nginx -g',
  created: '2026-01-01T00:00:00Z',
  hostname: 'node1',
  tag: 'web',
};
const message: LogMessage = {
  line: 'hello\tworld',
  stream: 'stderr',
  time,
  attributes: { team: 'a' },
};
const encoded = (driver: string, options = {}, changes = {}): readonly Uint8Array[] =>
  remoteDrivers[driver]?.encode({ ...message, ...changes }, origin, options) ?? [];
const text = (pieces: readonly Uint8Array[]): string => Buffer.concat(pieces).toString();

test('gelf has its fields, and long messages are split into chunks', () => {
  const fields = JSON.parse(gunzipSync(encoded('gelf')[0] ?? Buffer.alloc(0)).toString());
  assert.deepEqual(
    [
      fields.version,
      fields.host,
      fields.short_message,
      fields.timestamp,
      fields.level,
      fields._container_name,
      fields._team,
    ],
    ['1.1', 'node1', 'hello\tworld', 1_700_000_000.123, 3, 'web.1.x', 'a'],
  );
  const chunks = encoded('gelf', { 'gelf-compression-type': 'none' }, { line: 'x'.repeat(5000) });
  assert.ok(
    chunks.length === 4 && chunks.every((chunk) => chunk.length <= 1420 && chunk[0] === 0x1e && chunk[11] === 4),
  );
  const whole = Buffer.concat(chunks.map((chunk) => chunk.subarray(12))).toString();
  assert.equal(JSON.parse(whole).short_message.length, 5000);
  assert.ok(text(encoded('gelf', { 'gelf-address': 'tcp://a:1' })).endsWith('}\0'));
});

test('syslog has the formats of RFC 3164 and RFC 5424', () => {
  const pid = process.pid;
  const line = (options: object): string => text(encoded('syslog', options)).replace(/Nov 1\d \S+/, 'TIME');
  const [tcp, tls, udp] = ['tcp', 'tcp+tls', 'udp'].map((scheme) => ({ 'syslog-address': `${scheme}://a:1` }));
  for (const address of [{}, tcp, udp]) assert.equal(line({ ...address }), `<27>TIME web[${pid}]: hello\tworld\n`);
  const bsd = { ...tcp, 'syslog-facility': 'local0', 'syslog-format': 'rfc3164' };
  assert.equal(line(bsd), `<131>TIME node1 web[${pid}]: hello\tworld\n`);
  const micro = { 'syslog-format': 'rfc5424micro' };
  const exact = (stamp: string): string => `<27>1 ${stamp} node1 web ${pid} web - hello\tworld\n`;
  process.env.TZ = 'America/St_Johns';
  assert.equal(line({ ...tcp, 'syslog-format': 'rfc5424' }), exact('2023-11-14T18:43:20-03:30'));
  process.env.TZ = 'UTC';
  const expected = exact('2023-11-14T22:13:20.123456Z');
  assert.equal(line({ ...tcp, ...micro }), expected);
  assert.equal(line({ ...tls, ...micro }), `${expected.length} ${expected}`);
  assert.deepEqual(encoded('syslog', {}, { line: '' }), []);
});

test('journald has fields with their lengths', () => {
  const data = Buffer.concat([...encoded('journald', {}, { line: 'a\nb' })]);
  assert.ok(data.includes(Buffer.from('MESSAGE\n\x03\0\0\0\0\0\0\0a\nb\nPRIORITY\n')), data.toString());
  assert.ok(data.includes(Buffer.from('CONTAINER_NAME\n\x07\0\0\0\0\0\0\0web.1.x\n')));
  assert.ok(data.includes(Buffer.from('TEAM\n')));
});

test('invalid addresses and options are rejected', () => {
  const cases: readonly (readonly [string, Record<string, string>, RegExp])[] = [
    ['gelf', {}, /gelf-address is a required parameter/],
    ['gelf', { 'gelf-address': 'http://x' }, /invalid gelf-address "http:\/\/x": use udp:\/\/host:port or tcp/],
    ['gelf', { 'gelf-address': 'udp://x', 'gelf-compression-type': 'rar' }, /invalid compression type "rar"/],
    ['syslog', { 'syslog-facility': 'nosuch' }, /invalid syslog facility: nosuch/],
    ['syslog', { 'syslog-format': 'x' }, /Invalid syslog format: x/],
    ['fluentd', { 'fluentd-address': 'udp://x' }, /invalid fluentd-address/],
    ['fluentd', { 'fluentd-async': 'yes' }, /invalid value for log opt fluentd-async: 'yes'/],
    ['gelf', { 'gelf-address': 'tcp://x', 'gelf-compression-type': 'none' }, /only supported on UDP/],
    ['fluentd', { 'fluentd-retry-wait': '5' }, /invalid value for log opt fluentd-retry-wait: '5'/],
    ['gelf', { 'gelf-address': 'udp://x', 'gelf-tcp-max-reconnect': '1' }, /only valid for TCP/],
    ['json-file', { compress: 'constructor' }, /invalid value for log opt compress/],
    ['journald', { 'gelf-address': 'x' }, /unknown log opt 'gelf-address' for journald log driver/],
  ];
  for (const [Type, Config, expected] of cases) assert.throws(() => checkLogConfig({ Type, Config }), expected);
  checkLogConfig({
    Type: 'syslog',
    Config: { 'syslog-address': 'udp://[::1]:514', tag: '{{.Name}}', 'max-size': '1m' },
  });
});

/** The log of a container, and a log server on loopback that is down. */
async function openScene() {
  const directory = mkdtempSync(join(tmpdir(), 'hos-logs-'));
  const log = new LogFile(join(directory, 'log'), { maximumBytes: 1e6, maximumFiles: 1, isCompressed: false });
  const received: unknown[] = [];
  const reports: string[] = [];
  const server = createServer((socket) => {
    void (async () => {
      for await (const each of decodeMultiStream(socket)) received.push(each);
    })().catch(() => socket.destroy());
  });
  const free = createServer().listen(0, '127.0.0.1');
  await once(free, 'listening');
  const { port } = free.address() as AddressInfo;
  await new Promise((resolve) => free.close(resolve));
  return {
    log,
    received,
    positionFile: join(directory, 'sent'),
    reported: (what: RegExp) => eventually(String(what), () => reports.some((text) => what.test(text))),
    startServer: () => server.listen(port, '127.0.0.1'),
    lines: () => received.map((each) => (each as [string, ExtData, { log: string }])[2].log),
    append: (line: string, at: bigint): Promise<void> =>
      log.append({ stream: 'stdout', timestamp: formatTime(at), line: Buffer.from(line) }),
    shipperOf: (signal: AbortSignal): LogShipper =>
      new LogShipper({
        driver: remoteDrivers.fluentd ?? assert.fail(),
        options: { 'fluentd-address': `127.0.0.1:${port}`, 'fluentd-sub-second-precision': 'true' },
        origin,
        read: (options) => log.read(options),
        positionFile: join(directory, 'sent'),
        openDatagrams: () => assert.fail(),
        problems: new RepeatedMessages(pino({}, { write: (text: string) => reports.push(text) })),
        signal,
      }),
    [Symbol.asyncDispose]: async () => {
      server.close();
      await log[Symbol.asyncDispose]();
      rmSync(directory, { recursive: true });
    },
  };
}

test('a server that was away gets everything once, also after a restart of the daemon', async () => {
  await using scene = await openScene();
  const { log, append, lines, received, shipperOf } = scene;
  const first = new AbortController();
  log.begin();
  const before = shipperOf(first.signal);
  before.ship();
  await append('one\ntwo\n', time);
  scene.startServer();
  await eventually('both lines', () => lines().length === 2);
  first.abort();
  await before.settled();
  await append('three\n', time);
  const after = shipperOf(new AbortController().signal);
  after.ship();
  await log.finish();
  await after.settled();
  await eventually('the third line', () => lines().length === 3);
  assert.deepEqual(lines(), ['one', 'two', 'three']);
  const [tag, stamp] = received[0] as [string, ExtData];
  assert.equal(tag, 'web');
  assert.deepEqual([stamp.type, Buffer.from(stamp.data as Uint8Array).readUInt32BE(4)], [0, 123_456_789]);
});

test('a server that was away gets everything once, also after restarts of the container', async () => {
  await using scene = await openScene();
  const shipper = scene.shipperOf(new AbortController().signal);
  for (const line of ['one\ntwo\n', 'three\n', 'four\n']) {
    scene.log.begin();
    shipper.ship();
    await scene.append(line, nowNanoseconds());
    await scene.reported(/cannot send the log/);
    await scene.log.finish();
  }
  scene.startServer();
  await shipper.settled();
  await eventually('the last line', () => scene.lines().includes('four'));
  assert.deepEqual(scene.lines(), ['one', 'two', 'three', 'four']);
});

test('the pieces of a long line have one ID and time, also across a restart of the daemon', async () => {
  await using scene = await openScene();
  const { log, append, received, shipperOf } = scene;
  const piece = 'x'.repeat(16 * 1024);
  const first = new AbortController();
  scene.startServer();
  log.begin();
  const before = shipperOf(first.signal);
  before.ship();
  await append(piece, time);
  await eventually('the first piece', () => received.length === 1);
  first.abort();
  await before.settled();
  for (const [step, line] of [piece, 'end\n', 'whole\n', 'cut', 'next run\n'].entries())
    await append(line, time + BigInt(step + 1));
  const after = shipperOf(new AbortController().signal);
  after.ship();
  await log.finish();
  await after.settled();
  await eventually('all lines', () => received.length === 6);
  const messages = received as [string, ExtData, Record<string, string>][];
  assert.deepEqual(
    messages.map(([, , record]) =>
      [record.partial_message, record.partial_ordinal, record.partial_last].join(' ').trim(),
    ),
    ['true 1 false', 'true 2 false', 'true 3 true', '', 'true 1 false', ''],
  );
  const marks = messages.map(([, stamp, record]) => JSON.stringify([stamp, record.partial_id]));
  assert.deepEqual([new Set(marks.slice(0, 3)).size, new Set(marks).size], [1, 4]);
});

test('with fluentd-request-ack, a message counts as sent only when the server has confirmed it', async (t) => {
  const options = { 'fluentd-request-ack': 'true', 'fluentd-read-timeout': '1m' };
  const server = createServer((socket) => {
    socket.on('data', (data: Buffer) => {
      const [, , { log }, { chunk }] = decode(data) as [string, number, { log: string }, { chunk: string }];
      if (log === 'lost') socket.end();
      else socket.write(encode({ ack: chunk }));
    });
  }).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const address = { scheme: 'tcp', host: '127.0.0.1', port: (server.address() as AddressInfo).port } as const;
  using target = await openTarget(address, () => assert.fail(), remoteDrivers.fluentd?.delivery?.(options));
  await target.send(Buffer.concat(encoded('fluentd', options)));
  await assert.rejects(target.send(Buffer.concat(encoded('fluentd', options, { line: 'lost' }))), /was closed/);
});

test('lines that were rotated away between two runs are reported', async () => {
  await using scene = await openScene();
  writeFileSync(scene.positionFile, `${time} 1\n`);
  await scene.append('later\n', time + 1n);
  scene.startServer();
  const shipper = scene.shipperOf(new AbortController().signal);
  shipper.ship();
  await shipper.settled();
  await scene.reported(/lost lines/);
});

test('a connection can be used for any number of lines', async (t) => {
  const warnings: string[] = [];
  const note = ({ message: text }: Error): void => void warnings.push(text);
  process.on('warning', note);
  t.after(() => process.off('warning', note));
  const server = createServer((socket) => socket.resume()).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  using target = await openTarget(
    { scheme: 'tcp', host: '127.0.0.1', port: (server.address() as AddressInfo).port },
    () => assert.fail(),
  );
  for (let line = 0; line < 50; line++) await target.send(Buffer.from('line\n'));
  await new Promise(setImmediate);
  assert.deepEqual(warnings, []);
});

test('a line that no attempt can send does not stop the others', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'hos-logs-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const sent: string[] = [];
  const reports: string[] = [];
  const entries = ['one\n', 'long\n', 'two\n'].map((line) => ({
    stream: 'stdout' as const,
    timestamp: formatTime(time),
    line: Buffer.from(line),
  }));
  const shipper = new LogShipper({
    driver: remoteDrivers.journald ?? assert.fail(),
    options: {},
    origin,
    read: async function* (_, lost) {
      yield* entries;
      lost();
    },
    positionFile: join(directory, 'sent'),
    openDatagrams: () => ({
      send: (data) => {
        const [, line = ''] = /(one|long|two)\n/.exec(Buffer.from(data).toString('latin1')) ?? [];
        if (line === 'long') throw Object.assign(new Error('Message too long'), { code: 'EMSGSIZE' });
        sent.push(line);
        return true;
      },
      [Symbol.dispose]: () => undefined,
    }),
    problems: new RepeatedMessages(pino({}, { write: (text: string) => reports.push(text) })),
    signal: new AbortController().signal,
  });
  shipper.ship();
  await shipper.settled();
  assert.deepEqual(sent, ['one', 'two']);
  assert.match(reports.join(''), /dropped a line[\s\S]*lost lines/);
});

test('no line is left out after the clock was set back', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'hos-logs-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const positionFile = join(directory, 'sent');
  const now = nowNanoseconds();
  writeFileSync(positionFile, `${now + 3_600_000_000_000n} 1\n`);
  const asked: (bigint | undefined)[] = [];
  const shipper = new LogShipper({
    driver: remoteDrivers.journald ?? assert.fail(),
    options: {},
    origin,
    read: async function* ({ since }) {
      asked.push(since);
      yield* [];
    },
    positionFile,
    openDatagrams: () => assert.fail(),
    problems: new RepeatedMessages(silentLogger()),
    signal: new AbortController().signal,
  });
  shipper.ship();
  const shipped = nowNanoseconds();
  await shipper.settled();
  const [since = 0n] = asked;
  assert.ok(since >= now && since <= shipped, `${now} ${since} ${shipped}`);
});

test('datagrams reach a server over UDP', async () => {
  const server = createSocket('udp4').bind(0, '127.0.0.1');
  await once(server, 'listening');
  using target = await openTarget({ scheme: 'udp', host: '127.0.0.1', port: server.address().port }, () =>
    assert.fail(),
  );
  const arrived = once(server, 'message', { signal: AbortSignal.timeout(3000) });
  await target.send(Buffer.from('hello'));
  assert.equal(String((await arrived)[0]), 'hello');
  server.close();
});
