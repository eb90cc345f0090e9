/** Syslog in dockerd's formats, to this host's daemon or over UDP, TCP and TLS. */
import { invalid } from '../../../base/index.ts';
import { parseAddress } from './address.ts';
import { isOn } from './boolean.ts';
import type { LogDriver, LogMessage, LogOrigin } from './types.ts';

const defaultPort = 514;
const localSocket = '/dev/log';
/** RFC 5424, 6.2.1. */
const severities = { stdout: 6, stderr: 3 } as const;
const names =
  'kern user mail daemon auth syslog lpr news uucp cron authpriv ftp - - - - local0 local1 local2 local3 local4 local5 local6 local7';
const facilities = new Map(names.split(' ').map((name, number) => [name, number]));
const daemonFacility = 'daemon';
const months = 'Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec'.split(' ');
const formats = ['', 'rfc3164', 'rfc5424', 'rfc5424micro'];

export const syslog: LogDriver = {
  options: [
    'syslog-address',
    'syslog-facility',
    'syslog-format',
    'syslog-tls-ca-cert',
    'syslog-tls-cert',
    'syslog-tls-key',
    'syslog-tls-skip-verify',
  ],
  address: (options) => {
    const { 'syslog-address': text = '', 'syslog-format': format = '' } = options;
    if (!formats.includes(format))
      throw invalid(`Invalid syslog format: ${format}: use ${formats.slice(1).join(', ')}`);
    facilityOf(options['syslog-facility']);
    if (text === '') return { scheme: 'unixgram', path: localSocket };
    const schemes = ['udp', 'tcp', 'tcp+tls', 'unix', 'unixgram'];
    const { scheme, host, port, path } = parseAddress('syslog-address', text, { schemes, defaultPort });
    if (scheme.startsWith('unix')) return { scheme: 'unixgram', path };
    if (scheme !== 'tcp+tls') return { scheme: scheme as 'udp' | 'tcp', host, port };
    const tls = {
      ca: options['syslog-tls-ca-cert'],
      cert: options['syslog-tls-cert'],
      key: options['syslog-tls-key'],
      isInsecure: isOn(options, 'syslog-tls-skip-verify'),
    };
    return { scheme: 'tls', host, port, tls };
  },
  encode: (message, origin, options) => {
    const { 'syslog-address': address = '', 'syslog-format': format = '' } = options;
    if (message.line === '') return [];
    const priority = facilityOf(options['syslog-facility']) * 8 + severities[message.stream];
    if (!format.startsWith('rfc5424'))
      return [Buffer.from(`<${priority}>${bsdLine(message, origin, format !== '')}\n`)];
    const text = Buffer.from(`<${priority}>1 ${structuredLine(message, origin, format.endsWith('micro'))}\n`);
    // Like dockerd, this counts octets (RFC 5425, 4.3) only over TLS.
    return [address.startsWith('tcp+tls:') ? Buffer.concat([Buffer.from(`${text.length} `), text]) : text];
  },
};

/** @param name a name or number. */
function facilityOf(name = ''): number {
  const number = facilities.get(name || daemonFacility) ?? (/^\d+$/.test(name) ? Number(name) : Number.NaN);
  if (number >= 0 && number <= 23) return number;
  throw invalid(`invalid syslog facility: ${name}`);
}

/** dockerd's default format leaves out the host's name. */
function bsdLine({ line, time }: LogMessage, { hostname, tag }: LogOrigin, hasHost: boolean): string {
  const date = new Date(Number(time / 1_000_000n));
  const clock = [date.getHours(), date.getMinutes(), date.getSeconds()].map((part) => String(part).padStart(2, '0'));
  const stamp = `${months[date.getMonth()]} ${String(date.getDate()).padStart(2)} ${clock.join(':')}`;
  return `${stamp} ${hasHost ? `${hostname} ` : ''}${tag}[${process.pid}]: ${line}`;
}

function structuredLine({ line, time }: LogMessage, { hostname, tag }: LogOrigin, isPrecise: boolean): string {
  const ms = Number(time / 1_000_000n);
  const offset = -new Date(ms).getTimezoneOffset();
  const clock = new Date(ms + offset * 60_000).toISOString().slice(0, 19);
  const fraction = isPrecise ? `.${String((time / 1_000n) % 1_000_000n).padStart(6, '0')}` : '';
  const hours = new Date(Math.abs(offset) * 60_000).toISOString().slice(11, 16);
  const stamp = `${clock}${fraction}${offset === 0 ? 'Z' : `${offset < 0 ? '-' : '+'}${hours}`}`;
  return `${stamp} ${hostname} ${tag} ${process.pid} ${tag} - ${line}`;
}
