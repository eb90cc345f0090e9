/** Fluentd's forward protocol in message mode: `[tag, time, record, options]` as MessagePack. */
import { randomBytes } from 'node:crypto';
import { ExtData, encode } from '@msgpack/msgpack';
import { longestTimeoutMs, parseDuration, SkeinError, sizeOf } from '../../../base/index.ts';
import { parseAddress } from './address.ts';
import { isOn } from './boolean.ts';
import type { LogDriver, LogOptions } from './types.ts';

const defaultPort = 24_224;
const defaultHost = '127.0.0.1';
/** Extension type of a time with nanoseconds. */
const eventTime = 0;
/** Containers never wait for the server, so `fluentd-async` changes nothing. */
const flags = ['fluentd-async', 'fluentd-sub-second-precision', 'fluentd-request-ack'] as const;
const durations = ['retry-wait', 'async-reconnect-interval', 'write-timeout', 'read-timeout'];
/** dockerd drops lines at these limits. Here, lines wait on the disk until the server is back. */
const limits = {
  'fluentd-buffer-limit': (text: string) => sizeOf(text) !== undefined,
  'fluentd-max-retries': (text: string) => /^\d+$/.test(text),
};
/** Base64 of 16 bytes. */
const chunkIdLength = 24;
const nanosecondsPerSecond = 1_000_000_000n;

export const fluentd: LogDriver = {
  options: ['fluentd-address', ...flags, ...durations.map((name) => `fluentd-${name}`), ...Object.keys(limits)],
  address: (options) => {
    for (const name of flags) isOn(options, name);
    for (const [name, isValid] of Object.entries(limits))
      if (options[name] && !isValid(options[name])) throw invalid(options, name);
    const text = options['fluentd-address'] ?? '';
    const full = (text.includes('://') ? text : `tcp://${text}`).replace(/^(tcp|tls):\/\/(?=:|$)/, `$&${defaultHost}`);
    const { scheme, host, port, path } = parseAddress('fluentd-address', full, {
      schemes: ['tcp', 'tls', 'unix'],
      defaultPort,
    });
    if (scheme === 'unix') return { scheme, path };
    return scheme === 'tls' ? { scheme, host, port, tls: { isInsecure: false } } : { scheme: 'tcp', host, port };
  },
  delivery: (options) => {
    const [retryMs, reconnectMs, writeMs, readMs] = durations.map((name) => millisecondsOf(options, `fluentd-${name}`));
    // The chunk's ID ends the message, and the server sends it back.
    const receiptFor = (piece: Uint8Array): Uint8Array => piece.subarray(-chunkIdLength);
    return { retryMs, reconnectMs, writeMs, readMs, ...(isOn(options, 'fluentd-request-ack') && { receiptFor }) };
  },
  encode: ({ line, partial, stream, time, attributes }, origin, options) => {
    const record = {
      container_id: origin.containerId,
      container_name: `/${origin.containerName}`,
      source: stream,
      log: line,
      ...attributes,
      ...(partial && {
        partial_message: 'true',
        partial_id: partial.id,
        partial_ordinal: String(partial.ordinal),
        partial_last: String(partial.isLast),
      }),
    };
    const stamp = isOn(options, 'fluentd-sub-second-precision')
      ? preciseTime(time)
      : Number(time / nanosecondsPerSecond);
    const wishes = isOn(options, 'fluentd-request-ack') ? { chunk: randomBytes(16).toString('base64') } : {};
    return [encode([origin.tag, stamp, record, wishes])];
  },
};

const invalid = (options: LogOptions, name: string): SkeinError =>
  new SkeinError('InvalidArgument', `invalid value for log opt ${name}: '${options[name]}'`);

/** @returns undefined for the default. @throws SkeinError InvalidArgument. */
function millisecondsOf(options: LogOptions, name: string): number | undefined {
  let ms: number;
  try {
    ms = parseDuration(options[name] || '0') / 1e6;
  } catch {
    throw invalid(options, name);
  }
  if (ms < 0 || ms > longestTimeoutMs) throw invalid(options, name);
  return Math.ceil(ms) || undefined;
}

function preciseTime(time: bigint): ExtData {
  const data = Buffer.alloc(8);
  data.writeUInt32BE(Number(time / nanosecondsPerSecond), 0);
  data.writeUInt32BE(Number(time % nanosecondsPerSecond), 4);
  return new ExtData(eventTime, data);
}
