/** A volume as a tar stream, with owners, modes, extended attributes, links and holes. */
import { pipeline } from 'node:stream/promises';
import { errorText, invalid, SkeinError } from '../../base/index.ts';
import { watchChanges } from './changes.ts';
import { flush, start, untilEnded } from './executables.ts';

const options = ['--numeric-owner', '--acls', '--xattrs', '--xattrs-include=*', '--file=-'];
const blockBytes = 512;
/** An archive ends with two blocks of zeros. tar also accepts one that was cut between two files. */
const endBytes = 2 * blockBytes;
/** More than the end and its padding to tar's record of 20 blocks. The odd byte cuts a failed archive within a block. */
const heldBytes = endBytes + 20 * blockBytes + 1;

/** The archive has one state of the directory. @throws SkeinError in place of its end if anything changes meanwhile. */
export async function* pack(directory: string, signal: AbortSignal): AsyncIterable<Buffer> {
  const hasChanged = await watchChanges(directory, signal);
  const words = ['tar', '--create', '--format=pax', '--sparse', ...options, `--directory=${directory}`, '.'];
  const { stdin, stdout, ended } = start(words, signal);
  stdin.end();
  let held: Buffer = Buffer.alloc(0);
  for await (const chunk of untilEnded(stdout, ended)) {
    const all = Buffer.concat([held, chunk]);
    held = all.subarray(-heldBytes);
    yield all.subarray(0, -heldBytes);
  }
  if (await hasChanged()) throw new SkeinError('Aborted', 'files have changed during the export: stop their writers');
  yield held;
}

/** @param directory is empty. */
export async function unpack(archive: AsyncIterable<Buffer>, directory: string, signal: AbortSignal): Promise<void> {
  const words = ['tar', '--extract', '--same-permissions', '--ignore-zeros', ...options, `--directory=${directory}`];
  const { stdin, stdout, ended } = start(words, signal);
  stdout.resume();
  let end: Buffer = Buffer.alloc(0);
  let bytes = 0;
  const watched = async function* (): AsyncIterable<Buffer> {
    for await (const chunk of archive) {
      end = Buffer.concat([end, chunk.subarray(-endBytes)]).subarray(-endBytes);
      bytes += chunk.length;
      yield chunk;
    }
  };
  const [fed, extracted] = await Promise.allSettled([pipeline(watched(), stdin), ended]);
  if (extracted.status === 'rejected' && errorText(extracted.reason).includes('Archive is compressed'))
    throw invalid('the archive is compressed: pipe it through gunzip or the like', extracted.reason);
  for (const result of [extracted, fed]) if (result.status === 'rejected') throw result.reason;
  if (bytes < endBytes || bytes % blockBytes !== 0 || end.some(Boolean))
    throw invalid('the archive is incomplete: it lacks the end of a tar file');
  await flush(directory, signal);
}
