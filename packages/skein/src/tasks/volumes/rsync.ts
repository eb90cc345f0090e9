/** The two ends of a copy between nodes. The target runs rsync's client, and the source its daemon, confined to the volume. */
import { createWriteStream, existsSync, readFileSync, statSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { finished, pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { removeDurably, renameDurably, writeDurably } from '../../base/state/index.ts';
import type { Volume } from '../../runtime/container/types.ts';
import { type Channel, readStream, volumeFrames } from '../../swarm/rpc/index.ts';
import { addReplacedDirectories, type Offer, offerShape } from './changes.ts';
import { flush, relay, run, start } from './executables.ts';

/** rsync's exit codes for files that changed or vanished while it read them. */
const liveChanges = [23, 24];
/** Data is written out meanwhile, so that the flush at the end is short. */
const flushPauseMs = 500;
/** A volume is compressed on the way if less of its large files is data. Otherwise, that would only cost time. */
const sparseShare = 0.75;
const bootIdPath = '/proc/sys/kernel/random/boot_id';

const options = [
  ...['--archive', '--hard-links', '--acls', '--sparse', '--numeric-ids', '--force'],
  // The second one includes the attributes that rsync takes for its own.
  ...['--xattrs', '--xattrs'],
  // Compares nanoseconds.
  '--modify-window=-1',
  ...['--info=progress2', '--outbuf=N', '--no-human-readable', '--no-motd', '--blocking-io'],
  // Both ends send signs of life while they work.
  '--timeout=120',
  // In place of ssh: passes the bytes to descriptor 3 and back.
  "--rsh=sh -c 'exec 4<&0; cat <&4 >&3 & exec cat <&3' --",
];

/** The daemon only reads, and its root is the volume: no link that a container makes meanwhile leads out of it. */
export async function serveRsync(channel: Channel, { Mountpoint: path }: Volume): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'skein-rsync-'));
  try {
    const settings = [
      'use chroot = yes',
      'read only = yes',
      'uid = 0',
      'gid = 0',
      'numeric ids = yes',
      'munge symlinks = no',
    ];
    const module = ['reverse lookup = no', 'log file = /dev/null', '[volume]', `path = ${path.replaceAll('%', '%%')}`];
    await writeFile(join(directory, 'rsyncd.conf'), [...settings, ...module, ''].join('\n'));
    const words = ['rsync', '--server', '--daemon', `--config=${join(directory, 'rsyncd.conf')}`, '.'];
    const peer = await channel.raw();
    // The client reports the errors of both.
    const { stdin, stdout, ended } = start(words, channel.closed, { tolerated: liveChanges });
    relay(peer, stdin, stdout);
    await Promise.all([ended, finished(stdout, { signal: channel.closed })]);
  } finally {
    await rm(directory, { recursive: true });
  }
}

export interface Pull {
  /** For what has to be remembered. */
  readonly directory: string;
  /** The copy. */
  readonly data: string;
  readonly open: (part: 'changes' | 'directories' | 'rsync', since?: number) => Promise<Channel>;
  /** Nothing writes to the source any more. */
  readonly isLast: boolean;
  readonly progress: (bytes: number) => void;
  readonly signal: AbortSignal;
}

/** Brings a copy up to date, and writes it to disk. It can be repeated after any interruption. */
export async function pull(order: Pull): Promise<Offer> {
  const { directory, open, signal } = order;
  const [sincePath, changesPath] = [join(directory, 'since'), join(directory, 'changes')];
  const since = existsSync(sincePath) ? Number(readFileSync(sincePath, 'utf8')) : undefined;
  using channel = await open('changes', since);
  const offer = await channel.expectJson(volumeFrames.item, offerShape);
  await pipeline(readStream(channel), createWriteStream(changesPath));
  const [knownPath, listedPath] = [join(directory, 'directories'), join(directory, 'directories.new')];
  if (offer.listsDirectories) {
    using listing = await open('directories', since);
    await pipeline(readStream(listing), createWriteStream(listedPath, { flush: true }));
    if (since === undefined) renameDurably(listedPath, knownPath);
    else await addReplacedDirectories(knownPath, listedPath, changesPath, signal);
  }
  if (since === undefined) await writeDurably(sincePath, String(offer.now));
  // After a power cut in an earlier round, a file may have its size and time, but not its content.
  const [unflushedPath, boot] = [join(directory, 'unflushed'), readFileSync(bootIdPath, 'utf8')];
  if (!existsSync(unflushedPath)) await writeDurably(unflushedPath, boot);
  const doubts = readFileSync(unflushedPath, 'utf8') === boot ? [] : ['--checksum'];
  // rsync sends a hole as zeros, and counts them.
  const { filledShare = 1 } = offer;
  const holes = filledShare < sparseShare ? ['--compress', '--compress-level=1'] : [];
  const progress = (bytes: number): void => order.progress(Math.round(bytes * filledShare));
  const changed = ['--recursive', '--ignore-times', '--ignore-missing-args', '--from0', `--files-from=${changesPath}`];
  const hasChanges = statSync(changesPath).size > 0;
  const first = hasChanges
    ? await runClient(order, [...changed, ...holes, ...(await literalNames(signal))], progress)
    : 0;
  await runClient(order, ['--delete', ...doubts, ...holes], (bytes) => progress(first + bytes));
  await flush(directory, signal);
  removeDurably(unflushedPath);
  if (existsSync(listedPath)) renameDurably(listedPath, knownPath);
  await writeDurably(sincePath, String(offer.now));
  return offer;
}

/** Since 3.2.5, rsync reads the names of `--files-from` as patterns, and refuses files that do not match them. */
async function literalNames(signal: AbortSignal): Promise<string[]> {
  return (await run(['rsync', '--help'], signal)).includes('--trust-sender') ? ['--trust-sender'] : [];
}

/** @returns the bytes of the files that it has copied. */
async function runClient(
  { directory, data, open, isLast, signal }: Pull,
  more: readonly string[],
  progress: Pull['progress'],
): Promise<number> {
  using channel = await open('rsync');
  const peer = await channel.raw();
  // The rsync of a killed daemon may need a moment to notice.
  const words = ['flock', '--no-fork', directory, 'rsync', ...options, ...more, 'source::volume/', `${data}/`];
  const { child, stdin, stdout, ended } = start(words, signal, {
    tolerated: isLast ? [] : liveChanges,
    stdio: ['pipe', 'pipe', 'pipe', 'pipe'],
  });
  stdin.end();
  const remote = child.stdio[3] as Duplex;
  let bytes = 0;
  stdout.on('data', (text: Buffer) => {
    bytes = Number([...text.toString().matchAll(/\r *(\d+) +\d+%/g)].at(-1)?.[1] ?? bytes);
    progress(bytes);
  });
  try {
    relay(peer, remote, remote);
    await Promise.all([ended, flushUntil(ended, directory, signal)]);
  } finally {
    // Ends rsync, also if the channel broke.
    remote.destroy();
  }
  return bytes;
}

async function flushUntil(ended: Promise<void>, directory: string, signal: AbortSignal): Promise<void> {
  while (await Promise.race([ended.then(() => false), sleep(flushPauseMs, true, { signal })]))
    await flush(directory, signal);
}
