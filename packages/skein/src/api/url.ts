/**
 * Reads a request's URL as dockerd does. A proxy in front of the engine allows requests by their URL. So the engine serves
 * only the path that the proxy has seen, and redirects every other spelling: the proxy then judges the next request.
 */
import { posix } from 'node:path';

export type RequestUrl =
  | {
      readonly kind: 'clean';
      /** Decoded. */
      readonly path: string;
      /** The decoded parts between the slashes that were sent as such. */
      readonly segments: readonly string[];
      readonly query: string;
    }
  | { readonly kind: 'unclean'; readonly location: string }
  | { readonly kind: 'invalid'; readonly reason: string };

/** A client that takes the engine for a proxy sends scheme and host, too. A request has no fragment, so `#` is a plain character. */
const urlParts = /^([a-z][a-z\d+.-]*:\/\/[^/?]*)?([^?]*)(.*)$/is;

export function readUrl(url: string): RequestUrl {
  const [, origin = '', sent = '', search = ''] = urlParts.exec(url) ?? [];
  const [broken] = /%(?![\da-f]{2}).{0,2}/i.exec(sent) ?? [];
  if (broken !== undefined) return { kind: 'invalid', reason: `invalid URL escape "${broken}": write "%" as "%25"` };
  const bytes = unescaped(sent);
  const clean = posix.normalize(`/${bytes}`);
  if (clean !== bytes) return { kind: 'unclean', location: origin + escaped(clean) + search };
  const segments = sent.split('/').map((segment) => Buffer.from(unescaped(segment), 'latin1').toString());
  return { kind: 'clean', path: segments.join('/'), segments, query: search.slice(1) };
}

/** @returns one character for each byte, because a path need not be UTF-8. */
const unescaped = (text: string): string =>
  text.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));

const escaped = (bytes: string): string =>
  bytes.replace(/[^\w/.~$&+,:;=@-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`);
