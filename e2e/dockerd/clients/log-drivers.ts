/** A log server gets the same bytes from Skein as from dockerd, apart from times, names of hosts and IDs. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decodeMulti } from '@msgpack/msgpack';
import { eventually } from '../../support/cluster.ts';
import type { Seen } from '../../support/recorded.ts';
import type { Engine } from './engine.ts';

/** An empty line, a line in three pieces, and a last line without an end. */
const script = `echo ' hé'; echo; busybox yes x | busybox head -n 33000 | busybox tr -d '\\n'; echo; printf finished`;
const cases: readonly (readonly [driver: string, scheme: string, ...options: string[]])[] = [
  ['syslog', 'tcp'],
  ['syslog', 'unix'],
  ['syslog', 'udp', 'syslog-format=rfc3164', 'syslog-facility=local3'],
  ['syslog', 'tcp', 'syslog-format=rfc5424'],
  ['syslog', 'tcp+tls', 'syslog-format=rfc5424micro', 'syslog-tls-skip-verify=true'],
  ['fluentd', 'tcp', 'fluentd-retry-wait=1s', 'fluentd-max-retries=3', 'fluentd-buffer-limit=8m'],
  ['gelf', 'tcp', 'gelf-tcp-max-reconnect=2'],
];

/** @returns what a server has received, without the parts that differ between hosts. */
function comparable(driver: string, bytes: Buffer): unknown {
  const short = (text: string): string =>
    text
      .replace(/x{100,}/g, (run) => `x*${run.length}`)
      .replace(/[0-9a-f]{64}/g, 'ID')
      .replace(/node\d/g, 'nodeN');
  if (driver === 'fluentd') {
    const messages = [...decodeMulti(bytes)] as unknown[][];
    return JSON.parse(short(JSON.stringify(messages.map((each) => each.with(1, typeof each[1])))));
  }
  if (driver === 'gelf') {
    const messages = short(bytes.toString()).split('\0');
    return messages.map((each) => each && { ...JSON.parse(each), timestamp: 0, _created: '' });
  }
  // A count of octets must lead to the next message. It depends on the digits of the process ID.
  const text = bytes
    .toString('latin1')
    .replace(/^(\d+) (.*\n)/gm, (_, count, rest) => `${count - rest.length} ${rest}`);
  return short(text)
    .replace(/\w{3} [ \d]\d \d\d:\d\d:\d\d|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d/g, 'TIME')
    .replace(/(?<=TIME(?:\.\d{6})?)(?:Z|[+-]\d\d:\d\d)/g, 'ZONE')
    .replace(/\.\d{6}/g, '.MICRO')
    .replace(/app([[ ])\d+/g, 'app$1PID');
}

export async function receivedLogs(engine: Engine): Promise<Seen> {
  using temporary = mkdtempDisposableSync(join(tmpdir(), 'skein-log-drivers-'));
  const certificate = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=logs';
  execFileSync('openssl', `${certificate} -keyout key.pem -out cert.pem`.split(' '), {
    cwd: temporary.path,
    stdio: 'pipe',
  });
  const directory = join(temporary.path, 'received');
  mkdirSync(directory);
  const addressOf = (scheme: string, number: number): string =>
    scheme === 'unix' ? `unix://${join(directory, 'socket')}` : `${scheme}://127.0.0.1:${5140 + number}`;
  const wanted = cases.map(([, scheme], number) => `${number}=${addressOf(scheme, number)}`);
  const program = join(import.meta.dirname, '../../support/log-sink.ts');
  const sink = engine.cluster.start(engine.host, [process.execPath, program, directory, ...wanted]);
  await using running = new AsyncDisposableStack();
  running.defer(async () => void (await sink.stop()));
  await eventually('the log servers listen', () => existsSync(join(directory, 'ready')), 60_000);

  const seen: Seen = {};
  for (const [number, [driver, scheme, ...own]] of cases.entries()) {
    const options = [`${driver}-address=${addressOf(scheme, number)}`, 'tag=app', 'labels=team', ...own];
    const flags = ['--log-driver', driver, ...options.flatMap((option) => ['--log-opt', option])];
    await engine.docker(
      `run -d --name c${number} --network none --label team=blue`,
      ...flags,
      'ubuntu',
      'sh',
      '-c',
      script,
    );
    const bytes = (): Buffer => readFileSync(join(directory, String(number)));
    // GELF repeats the command in each message.
    await eventually(`the last line from ${engine.name}`, () => /(?<!printf )finished/.test(String(bytes())), 60_000);
    seen[[driver, scheme, ...own].join(' ')] = comparable(driver, bytes());
  }
  return seen;
}
