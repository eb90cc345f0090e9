/** Graylog's format: JSON over UDP, compressed and in chunks, or over TCP, each message ended by a zero byte. */
import { randomBytes } from 'node:crypto';
import { deflateSync, gzipSync } from 'node:zlib';
import { invalid, SkeinError } from '../../../base/index.ts';
import { parseAddress } from './address.ts';
import type { LogDriver, LogMessage, LogOrigin } from './types.ts';

const defaultPort = 12_201;
/** Bytes of a datagram, for networks with an MTU of 1,500 (go-gelf: ChunkSize). */
const chunkBytes = 1_420;
const chunkHeaderBytes = 12;
const maximumChunks = 128;
/** Severities of syslog (RFC 5424, 6.2.1). */
const levels = { stdout: 6, stderr: 3 } as const;

const compressions = new Map<string, (data: Buffer, options: { level: number }) => Buffer>([
  ['gzip', gzipSync],
  ['zlib', deflateSync],
  ['none', (data) => data],
]);
/** The valid values of options by protocol. Lines wait on the disk, so `gelf-tcp-max-reconnect` is never reached. */
const forms: Readonly<Record<string, readonly [scheme: string, form: RegExp]>> = {
  'gelf-compression-level': ['udp', /^(-1|\d)$/],
  'gelf-tcp-max-reconnect': ['tcp', /^\d+$/],
  'gelf-tcp-reconnect-delay': ['tcp', /^\d{1,6}$/],
};

export const gelf: LogDriver = {
  options: ['gelf-address', 'gelf-compression-type', ...Object.keys(forms)],
  address: (options) => {
    const { 'gelf-address': text = '', 'gelf-compression-type': type = 'gzip' } = options;
    if (text === '') throw invalid('gelf-address is a required parameter');
    const { scheme, host, port } = parseAddress('gelf-address', text, { schemes: ['udp', 'tcp'], defaultPort });
    if (!compressions.has(type)) throw invalid(`gelf: invalid compression type "${type}": use gzip, zlib or none`);
    if (scheme !== 'udp' && options['gelf-compression-type'] !== undefined)
      throw invalid('gelf: compression is only supported on UDP');
    for (const [name, [only, form]] of Object.entries(forms)) {
      const value = options[name];
      if (value === undefined) continue;
      if (scheme !== only) throw invalid(`"${name}" is only valid for ${only.toUpperCase()}`);
      if (!form.test(value)) throw invalid(`unknown value "${value}" for log opt "${name}" for gelf log driver`);
    }
    return { scheme: scheme as 'udp' | 'tcp', host, port };
  },
  delivery: ({ 'gelf-tcp-reconnect-delay': seconds }) => ({ retryMs: Number(seconds) * 1000 || undefined }),
  encode: (message, origin, options) => {
    const { 'gelf-address': address = '', 'gelf-compression-type': type = 'gzip' } = options;
    // Graylog rejects an empty `short_message`.
    if (message.line === '') return [];
    const data = Buffer.from(JSON.stringify(fieldsOf(message, origin)));
    if (address.startsWith('tcp:')) return [Buffer.concat([data, Buffer.from([0])])];
    return chunksOf(compressions.get(type)?.(data, { level: Number(options['gelf-compression-level'] ?? 1) }) ?? data);
  },
};

function fieldsOf({ line, stream, time, attributes }: LogMessage, origin: LogOrigin): object {
  const extra = Object.entries(attributes).map(([name, value]) => [name.startsWith('_') ? name : `_${name}`, value]);
  return {
    version: '1.1',
    host: origin.hostname,
    short_message: line,
    timestamp: Number(time / 1_000_000n) / 1000,
    level: levels[stream],
    _command: origin.command,
    _container_id: origin.containerId,
    _container_name: origin.containerName,
    _created: origin.created,
    _image_id: origin.imageId,
    _image_name: origin.imageName,
    _tag: origin.tag,
    ...Object.fromEntries(extra),
  };
}

/** Each chunk has the magic number 0x1e0f, the message's ID, its own number and their count. */
function chunksOf(data: Buffer): Buffer[] {
  if (data.length <= chunkBytes) return [data];
  const size = chunkBytes - chunkHeaderBytes;
  const count = Math.ceil(data.length / size);
  if (count > maximumChunks)
    throw new SkeinError(
      'ResourceExhausted',
      `a message of ${data.length} bytes has more than ${maximumChunks} chunks`,
    );
  const id = randomBytes(8);
  return Array.from({ length: count }, (_, number) => {
    const header = Buffer.concat([Buffer.from([0x1e, 0x0f]), id, Buffer.from([number, count])]);
    return Buffer.concat([header, data.subarray(number * size, (number + 1) * size)]);
  });
}
