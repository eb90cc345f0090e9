/**
 * Finds what has changed in a volume. rsync goes by size and modification time, and so misses some changes: those right after it
 * has read a file, those of programs that restore the time, and directories that change places.
 */
import { createHash } from 'node:crypto';
import { createReadStream, createWriteStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import * as z from 'zod';
import { identityShape, type VolumeIdentity } from '../../base/containers/volume-identity.ts';
import type { Volume } from '../../runtime/container/types.ts';
import { type Channel, sendStream, volumeFrames } from '../../swarm/rpc/index.ts';
import { isSharedStorage } from '../../swarm/spec/index.ts';
import { nameEncoding } from './beneath.ts';
import { flush, run, start, untilEnded } from './executables.ts';

/** File systems round their times down, and the kernel's clock for them lags. */
const timeMarginMs = 1_000;
/** The unit of find's `%b`. */
const blockBytes = 512;
/** A file of more than this is large. */
const largeBytes = 1024 * 1024;
/** The target keeps their names in memory. rsync copies any further ones. */
const mostLargeFiles = 50_000;

export const offerShape = z.object({
  now: z.number(),
  labels: z.record(z.string(), z.string()),
  createdAt: z.string(),
  identity: identityShape.optional(),
  /** How much of the large files is data, and not holes. */
  filledShare: z.number().optional(),
});
export type Offer = z.infer<typeof offerShape>;

/** A user may have linked the volume's directory to another disk. */
const findIn = (path: string, ...words: string[]): string[] => ['find', '-H', path, '-ignore_readdir_race', ...words];
const timeOf = (ms: number): string => `@${ms / 1000}`;

async function sendOutput(channel: Channel, words: readonly string[]): Promise<void> {
  const { stdin, stdout, ended } = start(words, channel.closed);
  stdin.end();
  await sendStream(channel, untilEnded(stdout, ended));
}

/** Sends the offer, the files whose inode has changed, and all large files. */
export async function sendChanges(
  channel: Channel,
  { Mountpoint: path, Labels: labels, CreatedAt: createdAt }: Volume,
  identity: VolumeIdentity | undefined,
  { since }: { readonly since?: number | undefined },
  isLast: boolean,
): Promise<void> {
  const now = Date.now();
  // A write to a mapped file only changes the inode if the page was clean.
  if (!isLast) await flush(path, channel.closed);
  const offer: Offer = { now, labels: labels ?? {}, createdAt, identity };
  // The tasks wait for the last round, which has little left to send.
  if (!isLast) offer.filledShare = await filledShareOf(path, channel.closed);
  // A node of 0.5.0 has to be told of the lists' form.
  await channel.sendJson(volumeFrames.item, { ...offer, listsDirectories: true, patches: true });
  const changed = since === undefined ? ['-false'] : ['-newerct', timeOf(since - timeMarginMs)];
  const large = ['-size', `+${largeBytes}c`];
  const print = (state: string): string[] => ['-printf', `${state} %i %s ./%P\\0`];
  const tests = ['(', ...changed, ...print('changed'), '-o', ...large, ...print('same'), ')'];
  await sendOutput(channel, findIn(path, '-type', 'f', ...tests));
}

export interface ListedFile {
  readonly hasChanged: boolean;
  readonly inode: string;
  readonly size: number;
  readonly name: string;
}

async function* readList(path: string): AsyncIterable<ListedFile> {
  let rest = '';
  for await (const text of createReadStream(path, nameEncoding)) {
    const entries = (rest + text).split('\0');
    rest = entries.pop() ?? '';
    for (const entry of entries) {
      const [, state, inode = '', size, name = ''] = /^(changed|same) (\d+) (\d+) (.+)$/s.exec(entry) ?? [];
      if (!state) throw new Error(`${path} has the invalid entry ${JSON.stringify(entry)}`);
      yield { hasChanged: state === 'changed', inode, size: Number(size), name };
    }
  }
}

/** @returns the large files of a list, and the size of all changed ones. */
export async function summarize(list: string): Promise<{ large: ListedFile[]; changedBytes: number }> {
  const changed: ListedFile[] = [];
  const same: ListedFile[] = [];
  let changedBytes = 0;
  for await (const file of readList(list)) {
    const group = file.hasChanged ? changed : same;
    if (file.size > largeBytes && group.length < mostLargeFiles) group.push(file);
    if (file.hasChanged) changedBytes += file.size;
  }
  return { large: [...changed, ...same], changedBytes };
}

/** Writes the names of a list's changed files for rsync. */
export async function writeChanges(list: string, except: ReadonlySet<string>, changes: string): Promise<void> {
  async function* names(): AsyncIterable<string> {
    for await (const { hasChanged, name } of readList(list)) if (hasChanged && !except.has(name)) yield `${name}\0`;
  }
  await pipeline(names, createWriteStream(changes, nameEncoding));
}

async function filledShareOf(path: string, signal: AbortSignal): Promise<number> {
  const { stdin, stdout, ended } = start(
    findIn(path, '-type', 'f', '-size', `+${largeBytes}c`, '-printf', '%s %b\\n'),
    signal,
  );
  stdin.end();
  let [filled, all] = [1, 1];
  for await (const line of createInterface({ input: stdout })) {
    const [size = 0, blocks = 0] = line.split(' ').map(Number);
    filled += Math.min(size, blocks * blockBytes);
    all += size;
  }
  await ended;
  return filled / all;
}

/**
 * Sends each directory with its inode's number. A directory that has been away and is back has only a new time of change. It
 * comes once more, with a word that no earlier list has.
 */
export async function sendDirectories(
  channel: Channel,
  { Mountpoint: path }: Volume,
  since = Date.now(),
): Promise<void> {
  const time = timeOf(since - timeMarginMs);
  const renamed = ['-newerct', time, '!', '-newermt', time, '-printf', `@${Date.now()} ./%P\\0`];
  await sendOutput(channel, findIn(path, '-mindepth', '1', '-type', 'd', '-printf', '%i ./%P\\0', ...renamed));
}

/** Appends the directories that are only in the second list to the changes. Without the first list, that is all of them. */
export async function addReplacedDirectories(
  known: string,
  listed: string,
  changes: string,
  signal: AbortSignal,
): Promise<void> {
  const script = `touch "$1"; sort -z "$1" >"$3.1"; sort -z "$2" >"$3.2"
    comm -z -13 "$3.1" "$3.2" >"$3.3"; cut -z -d' ' -f2- "$3.3" >>"$3"`;
  await run(['sh', '-ec', script, 'sh', known, listed, changes], signal);
}

/** @param since in milliseconds by this host's clock. */
export async function hasChangedSince(
  { Mountpoint: path }: Volume,
  since: number,
  signal: AbortSignal,
): Promise<boolean> {
  // The time is rounded down to a millisecond.
  return (await run(findIn(path, '-newerct', timeOf(since + 1), '-printf', 'x', '-quit'), signal)) !== '';
}

/**
 * Notes the state of a directory, without comparing any clocks.
 * @returns a function that tells whether anything has changed since this one returned.
 */
export async function watchChanges(path: string, signal: AbortSignal): Promise<() => Promise<boolean>> {
  const type = await run(['stat', '--file-system', '--format=%T', path], signal);
  // Inodes in memory show no write to a mapped file, and cached inodes show none of another host.
  const hidesWrites = isSharedStorage(type) || /^(tmpfs|ramfs|fuse|v9fs)/.test(type);
  const contents = hidesWrites ? ['-type', 'f', '-exec', 'cksum', '{}', '+'] : [];
  const digest = async (): Promise<string> => {
    const { stdin, stdout, ended } = start(findIn(path, '-printf', '%i %C@ %s %P\\0', ...contents), signal);
    stdin.end();
    const hash = createHash('sha256');
    for await (const chunk of untilEnded(stdout, ended)) hash.update(chunk);
    return hash.digest('hex');
  };
  const before = await digest();
  // After the pause, a write gets a time that the digest lacks. After the flush, so does a write to a mapped file.
  await sleep(timeMarginMs, undefined, { signal });
  await flush(path, signal);
  return async () => {
    // ZFS notes the write to a mapped file only now.
    await flush(path, signal);
    return (await digest()) !== before;
  };
}
