/** Reads Debian packages and compares their versions, on a machine without dpkg. See deb(5) and deb-version(7). */
import { text } from 'node:stream/consumers';
import { gunzipSync, zstdDecompressSync } from 'node:zlib';
import { extract } from 'tar-stream';
import { CommandError } from '../../../base/command-error.ts';
import { errorText } from '../../../base/errors.ts';

export interface Package {
  /** A path or a URL. */
  readonly source: string;
  readonly version: string;
  readonly architecture: string;
  /** The oldest glibc that it runs with. */
  readonly glibc: string;
  readonly bytes: Buffer;
}

const magic = '!<arch>\n';
const headerBytes = 60;
const limit = { maxOutputLength: 16 * 1024 * 1024 };
const unpackers = new Map<string, (bytes: Buffer) => Buffer>([
  ['control.tar', (bytes) => bytes],
  ['control.tar.gz', (bytes) => gunzipSync(bytes, limit)],
  ['control.tar.zst', (bytes) => zstdDecompressSync(bytes, limit)],
]);

/** @throws CommandError unless the bytes are a complete package of Skein. */
export async function readPackage(source: string, bytes: Buffer): Promise<Package> {
  try {
    const control = await controlOf(bytes);
    const field = (name: string): string => new RegExp(`^${name}: *(.*)$`, 'm').exec(control)?.[1] ?? '';
    const [version, architecture] = [field('Version'), field('Architecture')];
    if (field('Package') !== 'skein') throw new Error(`it contains "${field('Package')}"`);
    if (!/^\d[\w.+~:-]* [a-z\d]+$/.test(`${version} ${architecture}`)) throw new Error('its control file is invalid');
    const [, glibc = '0'] = /\blibc6 \(>= ([\d.]+)/.exec(field('Depends')) ?? [];
    return { source, version, architecture, glibc, bytes };
  } catch (cause) {
    const remedy = 'Download skein_VERSION_ARCHITECTURE.deb again';
    throw new CommandError(`${source} is not a Debian package of Skein: ${errorText(cause)}.\n${remedy}`, 1, { cause });
  }
}

async function controlOf(bytes: Buffer): Promise<string> {
  const [, [name, packed] = ['', bytes], data] = membersOf(bytes);
  if (!data) throw new Error('the file is incomplete');
  const unpack = unpackers.get(name);
  if (!unpack) throw new Error(`cannot unpack ${name}`);
  const archive = extract();
  archive.end(unpack(packed));
  for await (const entry of archive) {
    const content = await text(entry);
    if (/^(\.\/)?control$/.test(entry.header.name)) return content;
  }
  throw new Error('it has no control file');
}

/** @returns the files of an ar archive. */
function membersOf(bytes: Buffer): [name: string, content: Buffer][] {
  if (bytes.toString('latin1', 0, magic.length) !== magic) throw new Error('the file has another format');
  const members: [string, Buffer][] = [];
  for (let at = magic.length; at < bytes.length;) {
    const [, name = '', size] =
      /^([^ /]+).*?(?<=^.{48})(\d+) *`\n$/.exec(bytes.toString('latin1', at, at + headerBytes)) ?? [];
    const end = at + headerBytes + Number(size);
    if (size === undefined || end > bytes.length) throw new Error('the file is incomplete');
    members.push([name, bytes.subarray(at + headerBytes, end)]);
    at = end + (end % 2);
  }
  return members;
}

/** @returns a negative number if the first version is older, 0 if both are equal, and otherwise a positive one. */
export function compareVersions(first: string, second: string): number {
  const [left, right] = [partsOf(first), partsOf(second)];
  return left.map((part, index) => comparePart(part, right[index] ?? '')).find(Boolean) ?? 0;
}

/** @returns epoch, upstream version and revision. */
function partsOf(version: string): string[] {
  const [, epoch = '', upstream = '', revision = ''] = /^(?:(\d+):)?(.*?)(?:-([^-]*))?$/s.exec(version) ?? [];
  return [epoch, upstream, revision];
}

function comparePart(first: string, second: string): number {
  const runs = (part: string) => [...part.matchAll(/(\D*)(\d*)/g)];
  const [left, right] = [runs(first), runs(second)];
  for (let index = 0; index < Math.max(left.length, right.length); index++) {
    const [, leftText = '', leftDigits = ''] = left[index] ?? [];
    const [, rightText = '', rightDigits = ''] = right[index] ?? [];
    for (let at = 0; at < Math.max(leftText.length, rightText.length); at++) {
      const difference = weightOf(leftText[at]) - weightOf(rightText[at]);
      if (difference !== 0) return difference;
    }
    const difference = BigInt(leftDigits) - BigInt(rightDigits);
    if (difference !== 0n) return difference < 0n ? -1 : 1;
  }
  return 0;
}

/** The order is: a tilde, the end of the text, letters, other characters. */
function weightOf(character: string | undefined): number {
  if (character === undefined) return 0;
  if (character === '~') return -1;
  return character.charCodeAt(0) + (/[a-z]/i.test(character) ? 0 : 256);
}
