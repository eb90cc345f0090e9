import { isUtf8 } from 'node:buffer';

/**
 * Reads a secret or config that a site already has. Those of 0.5.0 may be in Windows-1252, or in UTF-16 without a mark.
 * They cannot be converted, because tasks mount the same bytes, and a deployment compares them with its files.
 */
export function storedText(data: Uint8Array): string {
  const bytes = Buffer.from(data);
  const [first, second] = bytes;
  const isBig = first === 0 || (first === 0xfe && second === 0xff);
  const isLittle = second === 0 || (first === 0xff && second === 0xfe);
  const text = isBig || isLittle ? new TextDecoder(isBig ? 'utf-16be' : 'utf-16le').decode(bytes) : byLine(bytes);
  return text.replace(text.trimEnd().includes('\n') ? /\r\n/g : /\r\n?/g, '\n');
}

const byLine = (bytes: Buffer): string =>
  bytes
    .toString('latin1')
    .replace(/^\xEF\xBB\xBF/, '')
    .replace(/[^\r\n]+/g, (raw) => {
      const line = Buffer.from(raw, 'latin1');
      return isUtf8(line) ? line.toString() : new TextDecoder('windows-1252').decode(line);
    });
