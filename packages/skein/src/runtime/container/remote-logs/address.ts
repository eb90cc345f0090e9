import { invalid } from '../../../base/index.ts';

export interface ParsedAddress {
  readonly scheme: string;
  readonly host: string;
  readonly port: number;
  /** Of a unix socket. */
  readonly path: string;
}

/** Parses `udp://host:514` or `unix:///path`. @throws SkeinError InvalidArgument that names the option and the schemes. */
export function parseAddress(
  option: string,
  text: string,
  { schemes, defaultPort }: { readonly schemes: readonly string[]; readonly defaultPort: number },
): ParsedAddress {
  const url = URL.parse(text);
  const scheme = url?.protocol.slice(0, -1) ?? '';
  const isUnix = scheme.startsWith('unix');
  const isComplete = isUnix ? (url?.pathname.length ?? 0) > 1 : url?.hostname !== '';
  if (url === null || !schemes.includes(scheme) || !isComplete) {
    const known = schemes.map((name) => `${name}://${name.startsWith('unix') ? '/path' : 'host:port'}`);
    throw invalid(`invalid ${option} "${text}": use ${known.join(' or ')}`);
  }
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1');
  return { scheme, host, port: Number(url.port || defaultPort), path: isUnix ? url.pathname : '' };
}
