import { getBOMEncoding, legacyHookDecode } from '@exodus/bytes/encoding-lite.js';
import { invalid } from '../errors.ts';

/**
 * Reads UTF-8, or what a byte order mark says: PowerShell writes UTF-16.
 * @returns the text without the mark, and with its own line ends.
 * @throws SkeinError InvalidArgument. The message does not name the file.
 */
export function decodeText(bytes: Uint8Array): string {
  const encoding = getBOMEncoding(bytes) ?? 'utf-8';
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch (cause) {
    const line = badLine(legacyHookDecode(bytes), /[\0\uFFFD]/);
    throw invalid(`line ${line} is not valid ${encoding.toUpperCase()}: save the file as UTF-8`, cause);
  }
  // ASCII in UTF-16 is valid UTF-8, so a .dockerignore without a mark would match nothing.
  if (text.includes('\0'))
    throw invalid(
      `line ${badLine(text, /\0/)} has a NUL character, as in UTF-16 without a byte order mark: save the file as UTF-8`,
    );
  return text;
}

const badLine = (text: string, bad: RegExp): number => text.slice(0, text.search(bad)).split('\n').length;
