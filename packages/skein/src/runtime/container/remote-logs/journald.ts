/** systemd's journal, in its native protocol, with the fields of Docker's driver. */
import { formatTime } from '../../../base/time/timestamps.ts';
import type { LinePiece, LogDriver } from './types.ts';

const journalSocket = '/run/systemd/journal/socket';
const priorities = { stdout: '6', stderr: '3' } as const;

export const journald: LogDriver = {
  options: [],
  address: () => ({ scheme: 'unixgram', path: journalSocket }),
  encode: ({ line, partial, stream, time, attributes }, origin) => {
    const extra = Object.entries(attributes).map(([name, value]) => [fieldName(name), value] as const);
    const fields = [
      ['MESSAGE', line],
      ['PRIORITY', priorities[stream]],
      ['CONTAINER_ID', origin.containerId.slice(0, 12)],
      ['CONTAINER_ID_FULL', origin.containerId],
      ['CONTAINER_NAME', origin.containerName],
      ['CONTAINER_TAG', origin.tag],
      ['IMAGE_NAME', origin.imageName],
      ['SYSLOG_IDENTIFIER', origin.tag],
      ['SYSLOG_TIMESTAMP', formatTime(time)],
      ...(partial ? partialFields(partial) : []),
      ...extra.filter(([name]) => name !== ''),
    ] as const;
    return [Buffer.concat(fields.map(([name, value]) => fieldOf(name, value)))];
  },
};

function partialFields({ id, ordinal, isLast }: LinePiece): (readonly [string, string])[] {
  return [
    ['CONTAINER_PARTIAL_ID', id],
    ['CONTAINER_PARTIAL_ORDINAL', String(ordinal)],
    ['CONTAINER_PARTIAL_LAST', String(isLast)],
    ...(isLast ? [] : [['CONTAINER_PARTIAL_MESSAGE', 'true'] as const]),
  ];
}

/** Every value has its length in front, so that it may contain line ends (systemd.io/JOURNAL_NATIVE_PROTOCOL). */
function fieldOf(name: string, value: string): Buffer {
  const data = Buffer.from(value);
  const length = Buffer.alloc(8);
  length.writeBigUInt64LE(BigInt(data.length));
  return Buffer.concat([Buffer.from(`${name}\n`), length, data, Buffer.from('\n')]);
}

/** The journal accepts capital letters, digits and underscores, and no underscore in front. */
const fieldName = (name: string): string =>
  name
    .toUpperCase()
    .replace(/[^A-Z0-9]/g, '_')
    .replace(/^[_0-9]+/, '');
