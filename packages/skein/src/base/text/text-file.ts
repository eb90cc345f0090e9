/** Text files as editors and shells save them: PowerShell writes UTF-16, and older Windows programs write Windows-1252. */
import { isUtf8 } from 'node:buffer';
import { invalid } from '../errors.ts';

/**
 * @param warn hears of lines whose encoding had to be guessed.
 * @returns the text without a byte order mark, and with `\n` as its line end.
 * @throws SkeinError InvalidArgument if it is not text. Neither message names the file.
 */
export function decodeText(bytes: Buffer, warn: (message: string) => void): string {
  const decoded = (utf16(bytes) ?? narrow(bytes, warn)).replace(/^\uFEFF/, '');
  // Where lines end with `\n`, a single `\r` may be part of a value.
  const text = decoded.replace(decoded.trimEnd().includes('\n') ? /\r\n/g : /\r\n?/g, '\n');
  const nul = text.indexOf('\0');
  if (nul < 0) return text;
  const line = text.slice(0, nul).split('\n').length;
  throw invalid(`line ${line} contains a NUL character: save the file as UTF-8 text`);
}

/** Like `decodeText`, but UTF-8 keeps every character, because digests may depend on it. @throws SkeinError InvalidArgument */
export const exactText = (bytes: Buffer): string =>
  isUtf8(bytes) && !bytes.includes(0) ? bytes.toString('utf8') : decodeText(bytes, () => {});

/** These files begin with a byte order mark or with ASCII (YAML 1.2, 5.2). @returns undefined for another encoding. */
function utf16(bytes: Buffer): string | undefined {
  const [first, second] = bytes;
  const isBig = first === 0 || (first === 0xfe && second === 0xff);
  if (!isBig && second !== 0 && !(first === 0xff && second === 0xfe)) return undefined;
  try {
    return new TextDecoder(isBig ? 'utf-16be' : 'utf-16le', { fatal: true }).decode(bytes);
  } catch (cause) {
    throw invalid('the file is neither UTF-8 nor UTF-16: save it as UTF-8', cause);
  }
}

/** Decides line by line, because one pasted line must not garble the others. */
function narrow(bytes: Buffer, warn: (message: string) => void): string {
  if (isUtf8(bytes)) return bytes.toString('utf8');
  const guessed: number[] = [];
  const lines = bytes
    .toString('latin1')
    .replace(/^\xEF\xBB\xBF/, '')
    .split(/(?<=\n|\r(?!\n))/)
    .map((raw, index) => {
      const line = Buffer.from(raw, 'latin1');
      if (isUtf8(line)) return line.toString('utf8');
      guessed.push(index + 1);
      return new TextDecoder('windows-1252').decode(line);
    });
  const others = guessed.length > 1 ? ` (and ${guessed.length - 1} more)` : '';
  warn(`line ${guessed[0]}${others} is not UTF-8, and is read as Windows-1252 (Latin-1): save the file as UTF-8`);
  return lines.join('');
}
