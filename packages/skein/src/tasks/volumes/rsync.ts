/** The two ends of rsync between nodes. The target runs its client, and the source its daemon, confined to the volume. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { finished } from 'node:stream/promises';
import type { Volume } from '../../runtime/container/types.ts';
import type { Channel } from '../../swarm/rpc/index.ts';
import { relay, run, start } from './executables.ts';

/** rsync's exit codes for files that changed or vanished while it read them. */
const liveChanges = [23, 24];
/** A volume has large holes if less of its large files is data. */
const sparseShare = 0.75;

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

/** A run of the client. */
export interface Pass {
  /** It is locked meanwhile. */
  readonly directory: string;
  /** The copy. */
  readonly data: string;
  /** Nothing writes to the source any more. */
  readonly isLast: boolean;
  readonly signal: AbortSignal;
}

/** The client's options for each kind of pass. */
export const passes = {
  /** Copies the files and directories of a list, whatever their size and time. */
  listed: async (list: string, signal: AbortSignal): Promise<string[]> => [
    ...['--recursive', '--ignore-times', '--ignore-missing-args', '--from0', `--files-from=${list}`],
    ...(await literalNames(signal)),
  ],
  /** Copies all that differs in size or time, and corrects all attributes. */
  whole: ['--delete'],
  /** Only removes what the source no longer has. */
  removals: ['--delete', '--existing', '--ignore-existing'],
};

/** rsync sends a hole as zeros. So a volume with large holes is compressed on the way. Otherwise, that would only cost time. */
export const optionsForHoles = (filledShare: number): string[] =>
  filledShare < sparseShare ? ['--compress', '--compress-level=1'] : [];

/** Since 3.2.5, rsync reads the names of `--files-from` as patterns, and refuses files that do not match them. */
async function literalNames(signal: AbortSignal): Promise<string[]> {
  return (await run(['rsync', '--help'], signal)).includes('--trust-sender') ? ['--trust-sender'] : [];
}

/** @param progress gets the bytes of the files that it has copied, with their holes. */
export async function runClient(
  channel: Channel,
  { directory, data, isLast, signal }: Pass,
  more: readonly string[],
  progress: (bytes: number) => void,
): Promise<void> {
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
    await ended;
  } finally {
    // Ends rsync, also if the channel broke.
    remote.destroy();
  }
}
