/** A volume as a tar stream, with owners, modes, extended attributes, links and holes. */
import { pipeline } from 'node:stream/promises';
import { errorText, invalid } from '../../base/index.ts';
import { flush, start, untilEnded } from './executables.ts';

const options = ['--numeric-owner', '--acls', '--xattrs', '--xattrs-include=*', '--file=-'];
/** An archive ends with two blocks of zeros. tar also accepts one that was cut between two files. */
const endBytes = 1024;

/** It fails if a file changes while it is read. */
export function pack(directory: string, signal: AbortSignal): AsyncIterable<Buffer> {
  const words = ['tar', '--create', '--format=pax', '--sparse', ...options, `--directory=${directory}`, '.'];
  const { stdin, stdout, ended } = start(words, signal);
  stdin.end();
  return untilEnded(stdout, ended);
}

/** @param directory is empty. */
export async function unpack(archive: AsyncIterable<Buffer>, directory: string, signal: AbortSignal): Promise<void> {
  const words = ['tar', '--extract', '--same-permissions', '--ignore-zeros', ...options, `--directory=${directory}`];
  const { stdin, stdout, ended } = start(words, signal);
  stdout.resume();
  let end: Buffer = Buffer.alloc(0);
  const watched = async function* (): AsyncIterable<Buffer> {
    for await (const chunk of archive) {
      end = Buffer.concat([end, chunk.subarray(-endBytes)]).subarray(-endBytes);
      yield chunk;
    }
  };
  const [fed, extracted] = await Promise.allSettled([pipeline(watched(), stdin), ended]);
  if (extracted.status === 'rejected' && errorText(extracted.reason).includes('Archive is compressed'))
    throw invalid('the archive is compressed: pipe it through gunzip or the like', extracted.reason);
  for (const result of [extracted, fed]) if (result.status === 'rejected') throw result.reason;
  if (end.length < endBytes || end.some(Boolean))
    throw invalid('the archive is incomplete: it lacks the end of a tar file');
  await flush(directory, signal);
}
