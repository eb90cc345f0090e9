/** The key sequence that detaches a user from a terminal without ending the process (moby/term: TTYProxy). */
import { Transform } from 'node:stream';
import { unclassified } from './errors.ts';

/** Docker's default: ctrl-p, ctrl-q. */
const defaultDetachKeys = 'ctrl-p,ctrl-q';
/** Keys besides the letters that `ctrl-` combines with. */
const controlCharacters: Readonly<Record<string, number>> = { '@': 0, '[': 27, '\\': 28, ']': 29, '^': 30, _: 31 };

/**
 * @param keys such as `ctrl-x,a`; '' for the default. @param failure makes the error for other text; by default an exec's.
 * @returns the bytes they send.
 */
export function parseDetachKeys(
  keys: string,
  failure = (text: string): Error => unclassified(`Invalid escape keys (${text}) provided`),
): Uint8Array {
  return Uint8Array.from((keys === '' ? defaultDetachKeys : keys).split(','), (key) => {
    const code = parseKey(key);
    if (code === undefined) throw failure(keys);
    return code;
  });
}

function parseKey(key: string): number | undefined {
  const control = /^ctrl-(.)$/.exec(key)?.[1];
  const code = control === undefined ? undefined : controlCharacters[control];
  if (code !== undefined) return code;
  if (control !== undefined && /[a-z]/.test(control)) return control.charCodeAt(0) - 'a'.charCodeAt(0) + 1;
  return /^[\x20-\x7e]$/.test(key) ? key.charCodeAt(0) : undefined;
}

/**
 * Passes input on until it contains the key sequence, then calls `detached` and drops the rest. Keys that turn out not
 * to belong to the sequence are passed on late.
 */
export function detachFilter(keys: Uint8Array, detached: () => void): Transform {
  let matched = 0;
  let left = false;
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      const passed: number[] = [];
      for (const byte of chunk) {
        if (left) break;
        if (byte !== keys[matched]) {
          passed.push(...keys.subarray(0, matched));
          matched = 0;
        }
        if (byte === keys[matched]) matched++;
        else passed.push(byte);
        if (matched < keys.length) continue;
        left = true;
        detached();
      }
      done(null, Buffer.from(passed));
    },
    flush(done) {
      done(null, left ? null : Buffer.from(keys.subarray(0, matched)));
    },
  });
}
