/** The target's end of a patch. It writes the blocks into the files of its copy. */
import { createSecretKey, randomBytes } from 'node:crypto';
import { writeSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { constants } from 'node:os';
import { getSystemErrorMessage } from 'node:util';
import koffi from 'koffi';
import type { Channel } from '../../../swarm/rpc/channel.ts';
import { nameEncoding, openBeneath } from '../beneath.ts';
import {
  blockBytes,
  blocksPerChunk,
  changes,
  chunkBytes,
  digestOf,
  type FileEnd,
  keyBytes,
  patchFrames,
  readChunks,
} from './blocks.ts';

const libc = koffi.load(null);
const fallocate = libc.func('int fallocate(int descriptor, int mode, int64_t offset, int64_t length)');
/** Node's own function drops the nanoseconds, which rsync compares. */
const futimens = libc.func('int futimens(int descriptor, const int64_t *times)');
/** linux/falloc.h: FALLOC_FL_KEEP_SIZE and FALLOC_FL_PUNCH_HOLE. sys/stat.h: UTIME_OMIT. */
const punchHole = 3;
const omitTime = (1n << 30n) - 2n;
const nanosPerSecond = 1_000_000_000n;

export interface PatchProgress {
  /** Bytes of the source's files. */
  compared: number;
  received: number;
}

/**
 * @param progress is updated meanwhile.
 * @returns the names of the files that now have the source's content and time. It leaves the others to rsync.
 */
export async function receivePatches(
  channel: Channel,
  root: string,
  names: readonly string[],
  progress: PatchProgress,
): Promise<string[]> {
  const asked: string[] = [];
  for (const name of names) {
    await using file = await openBeneath(root, name, 'r');
    // A write would also change the file's other names, which may be other files on the source by now.
    if ((await file?.stat())?.nlink === 1) asked.push(name);
  }
  const patched: string[] = [];
  const receive = async (): Promise<void> => {
    for (const name of asked) if (await receiveFile(channel, root, name, progress)) patched.push(name);
  };
  // A chunk is written only after its digests were sent, so the two do not disturb each other.
  await Promise.all([sendDigests(channel, root, asked), receive()]);
  return patched;
}

async function openKnown(root: string, name: string, flags: 'r' | 'r+'): Promise<FileHandle> {
  const file = await openBeneath(root, name, flags);
  if (!file) throw new Error(`${JSON.stringify(name)} has vanished from the copy`);
  return file;
}

async function sendDigests(channel: Channel, root: string, names: readonly string[]): Promise<void> {
  const key = createSecretKey(randomBytes(keyBytes));
  await channel.send(patchFrames.key, key.export());
  for (const name of names) {
    await using file = await openKnown(root, name, 'r');
    const { size } = await file.stat();
    await channel.send(patchFrames.file, Buffer.from(name, nameEncoding));
    for await (const blocks of readChunks(file, size))
      await channel.send(patchFrames.digests, Buffer.concat(blocks.map((block) => digestOf(key, block))));
    await channel.send(patchFrames.digests);
  }
  await channel.send(patchFrames.file);
}

/** @returns false if the source has no such file any more. */
async function receiveFile(channel: Channel, root: string, name: string, progress: PatchProgress): Promise<boolean> {
  await using file = await openKnown(root, name, 'r+');
  const before = progress.compared;
  let frame = await channel.receive();
  for (let offset = 0; frame.kind === patchFrames.chunk; offset += chunkBytes) {
    writeChunk(file, offset, frame.payload);
    progress.compared += chunkBytes;
    progress.received += frame.payload.length - blocksPerChunk;
    frame = await channel.receive();
  }
  if (frame.kind !== patchFrames.end)
    throw new Error(`expected the end of a file, but got a frame of kind ${frame.kind}`);
  const end = JSON.parse(frame.payload.toString()) as FileEnd;
  if (!end) return false;
  progress.compared = before + end.size;
  await file.truncate(end.size);
  setModified(file, BigInt(end.modified));
  return true;
}

function writeChunk(file: FileHandle, offset: number, payload: Buffer): void {
  const header = payload.subarray(0, blocksPerChunk);
  let data = payload.subarray(blocksPerChunk);
  // Neighbours with the same change take one call.
  for (let [first, next] = [0, 1]; first < header.length; next++) {
    if (header[next] === header[first]) continue;
    const [position, length] = [offset + first * blockBytes, (next - first) * blockBytes];
    if (header[first] === changes.zeros) writeZeros(file, position, length);
    if (header[first] === changes.data) {
      writeWhole(file, position, data.subarray(0, length));
      data = data.subarray(length);
    }
    first = next;
  }
}

function writeWhole({ fd }: FileHandle, position: number, data: Buffer): void {
  for (let done = 0; done < data.length;) done += writeSync(fd, data, done, data.length - done, position + done);
}

function writeZeros(file: FileHandle, position: number, length: number): void {
  if (fallocate(file.fd, punchHole, position, length) === 0) return;
  if (koffi.errno() !== constants.errno.EOPNOTSUPP) throw failure('cannot make a hole');
  writeWhole(file, position, Buffer.alloc(length));
}

function setModified({ fd }: FileHandle, nanos: bigint): void {
  // A time before 1970 also has positive nanoseconds.
  const rest = ((nanos % nanosPerSecond) + nanosPerSecond) % nanosPerSecond;
  const times = BigInt64Array.of(0n, omitTime, (nanos - rest) / nanosPerSecond, rest);
  if (futimens(fd, times) !== 0) throw failure("cannot set a file's time");
}

const failure = (text: string): Error => new Error(`${text}: ${getSystemErrorMessage(-koffi.errno())}`);
