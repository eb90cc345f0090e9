/** Archives a container's files with the host's tar. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { FileHandle } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { SkeinError } from '../../../base/index.ts';
import { HeaderWalk } from './padding.ts';

/** Exit code of tar(1) for files that changed or vanished meanwhile. That is not an error, because the container may run. */
const filesChanged = 1;
/** tar writes one record at a time, and Node reads up to this much at once. */
const recordBytes = 64 * 1024;
/** An archive ends with two empty blocks, and is padded to a whole record. */
const endBytes = 2 * 512 + recordBytes;
const format = ['--numeric-owner', `--record-size=${recordBytes}`];
/** Of tar's messages, in characters. */
const keptMessages = 500;

/**
 * Passes an archive of `name` in a directory to `target`. Ends it early when `signal` aborts.
 * @throws SkeinError Internal if it is incomplete. It then lacks its end, at which clients stop reading.
 */
export async function sendTar(
  { directory, name, options }: { directory: FileHandle; name: string; options: readonly string[] },
  target: (archive: Readable) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const words = [...format, ...options, '-C', '/proc/self/fd/3', '-cf', '-', '--', name];
  const child = spawn('tar', words, { stdio: ['ignore', 'pipe', 'pipe', directory.fd], signal });
  let messages = '';
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    messages = (messages + text).slice(-keptMessages);
  });
  const failure = once(child, 'close').then(
    ([code]) => (code === 0 || code === filesChanged ? undefined : messages.trim() || 'tar was killed'),
    (error: Error) => error.message,
  );
  async function* chunks(): AsyncGenerator<Buffer> {
    const held: Buffer[] = [];
    const walk = new HeaderWalk();
    let heldBytes = 0;
    for await (const chunk of child.stdout as AsyncIterable<Buffer>) {
      walk.add(chunk);
      held.push(chunk);
      heldBytes += chunk.length;
      for (let [first] = held; first && heldBytes - first.length >= endBytes; [first] = held) {
        held.shift();
        heldBytes -= first.length;
        yield first;
      }
    }
    const reason = await failure;
    // In `docker cp … - | tar x`, tar may exit at the end, and padding would then kill the client. Only zeros are ever cut.
    const rest = Buffer.concat(held);
    const keptBytes = walk.end - (walk.position - heldBytes);
    const isPadded = keptBytes > 0 && rest.subarray(keptBytes).every((byte) => byte === 0);
    if (reason === undefined) yield isPadded ? rest.subarray(0, keptBytes) : rest;
    else if (!signal.aborted) throw new SkeinError('Internal', `could not read all files: ${reason}`);
  }
  const archive = Readable.from(chunks(), { objectMode: false });
  try {
    await target(archive);
  } finally {
    archive.destroy();
    child.kill();
    // The caller may unmount the files next.
    await failure;
  }
}
