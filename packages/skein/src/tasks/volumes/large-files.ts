/**
 * Brings the large files of a copy up to date in place. rsync would search each changed file for shifted data and write it anew,
 * which takes ten times as long.
 */
import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Duplex } from 'node:stream';
import { finished } from 'node:stream/promises';
import * as z from 'zod';
import type { Channel } from '../../swarm/rpc/index.ts';
import { entryBeneath, statsOf } from './beneath.ts';
import type { ListedFile } from './changes.ts';
import { relay, start } from './executables.ts';

const program = import.meta.dirname.endsWith('/dist')
  ? [process.execPath, join(import.meta.dirname, 'volume-patch.js')]
  : [process.execPath, '--conditions=source', join(import.meta.dirname, 'patch/main.ts')];
const stdio: 'pipe'[] = ['pipe', 'pipe', 'pipe', 'pipe'];

const reportShape = z.object({ compared: z.number(), received: z.number(), patched: z.array(z.string()).optional() });

/** The target reports the errors of both ends. */
export async function servePatches(channel: Channel, root: string): Promise<void> {
  const peer = await channel.raw();
  const { child, stdin, ended } = start([...program, 'source', root], channel.closed, { stdio });
  stdin.end();
  const remote = child.stdio[3] as Duplex;
  relay(peer, remote, remote);
  await Promise.all([ended, finished(remote, { writable: false, signal: channel.closed })]);
}

/**
 * @param place `directory` is locked meanwhile, and `data` is the copy.
 * @returns the files that have the source's content and time now.
 */
export async function patchFiles(
  channel: Channel,
  { directory, data }: { readonly directory: string; readonly data: string },
  names: readonly string[],
  progress: (compared: number, received: number) => void,
  signal: AbortSignal,
): Promise<Set<string>> {
  const peer = await channel.raw();
  // The programs of a killed daemon may need a moment to notice.
  const words = ['flock', '--no-fork', directory, ...program, 'target', data];
  const { child, stdin, stdout, ended } = start(words, signal, { stdio });
  stdin.end(JSON.stringify(names));
  const remote = child.stdio[3] as Duplex;
  try {
    relay(peer, remote, remote);
    let patched: string[] | undefined;
    for await (const line of createInterface({ input: stdout })) {
      const report = reportShape.parse(JSON.parse(line));
      progress(report.compared, report.received);
      patched ??= report.patched;
    }
    await ended;
    return new Set(patched);
  } finally {
    remote.destroy();
  }
}

/**
 * Renames files as the source has done, so that they are patched and not sent anew. PostgreSQL renames up to a gigabyte of its
 * log when it stops. A wrong guess only costs time, because each of these files is compared afterwards.
 */
export async function followRenames(
  data: string,
  before: readonly ListedFile[],
  now: readonly ListedFile[],
): Promise<void> {
  const names = new Set(now.map(({ name }) => name));
  const gone = new Map(before.filter(({ name }) => !names.has(name)).map(({ inode, name }) => [inode, name]));
  for (const { inode, name, hasChanged } of now) {
    const former = gone.get(inode);
    if (former === undefined || !hasChanged) continue;
    await using from = await entryBeneath(data, former);
    await using to = await entryBeneath(data, name);
    if (from && to && (await statsOf(from))?.isFile() && !(await statsOf(to))) await rename(from.path, to.path);
  }
}
