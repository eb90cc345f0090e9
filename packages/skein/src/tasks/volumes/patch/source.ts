/** The source's end of a patch. It only reads. */
import { createSecretKey, type KeyObject } from 'node:crypto';
import type { FileHandle } from 'node:fs/promises';
import type { Channel } from '../../../swarm/rpc/channel.ts';
import { nameEncoding, openBeneath } from '../beneath.ts';
import {
  blocksPerChunk,
  changes,
  digestAt,
  digestOf,
  type FileEnd,
  isZeros,
  patchFrames,
  readChunks,
} from './blocks.ts';

export async function sendPatches(channel: Channel, root: string): Promise<void> {
  const key = createSecretKey(await channel.expect(patchFrames.key));
  for (;;) {
    const name = (await channel.expect(patchFrames.file)).toString(nameEncoding);
    if (name === '') return;
    const digests = readDigests(channel);
    await using file = await openBeneath(root, name, 'r');
    const end = file ? await sendFile(channel, file, key, digests) : null;
    // The target's file may be longer.
    while (!(await digests.next()).done);
    await channel.sendJson(patchFrames.end, end);
  }
}

async function* readDigests(channel: Channel): AsyncIterator<Buffer, undefined> {
  for (;;) {
    const digests = await channel.expect(patchFrames.digests);
    if (digests.length === 0) return;
    yield digests;
  }
}

async function sendFile(
  channel: Channel,
  file: FileHandle,
  key: KeyObject,
  digests: AsyncIterator<Buffer, undefined>,
): Promise<FileEnd> {
  const { size, mtimeNs } = await file.stat({ bigint: true });
  for await (const blocks of readChunks(file, Number(size))) {
    const { value: known = Buffer.alloc(0) } = await digests.next();
    await channel.send(patchFrames.chunk, differences(blocks, key, known));
  }
  return { size: Number(size), modified: String(mtimeNs) };
}

function differences(blocks: readonly Buffer[], key: KeyObject, known: Buffer): Buffer {
  const header = Buffer.alloc(blocksPerChunk, changes.none);
  for (const [index, block] of blocks.entries())
    if (!digestOf(key, block).equals(digestAt(known, index)))
      header[index] = isZeros(block) ? changes.zeros : changes.data;
  return Buffer.concat([header, ...blocks.filter((_, index) => header[index] === changes.data)]);
}
