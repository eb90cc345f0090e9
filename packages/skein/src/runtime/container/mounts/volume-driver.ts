/**
 * The volume driver `local`. A volume is a directory; with options, the driver mounts a file system there, such as NFS, a
 * tmpfs or another directory.
 */
import { lookup } from 'node:dns/promises';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isSystemPath } from '../../../base/host/system-path.ts';
import { errorText, invalid, SkeinError } from '../../../base/index.ts';
import { skeinLabels } from '../../../base/labels/index.ts';
import type { Volume } from '../types.ts';
import { type Attempt, DeadMount, mountPatienceMs, runForMount } from '../user-paths/index.ts';
import { octal } from './mounts.ts';

/** Valid volume names (moby volume/local: volumeNameRegex). */
export const volumeNameForm = /^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/;
const knownOptions = ['type', 'device', 'o'];

/** @throws SkeinError InvalidArgument in Docker's words. */
export function checkVolumeName(name: string): void {
  if (volumeNameForm.test(name)) return;
  if (name.length === 1)
    throw invalid(`create ${name}: volume name is too short, names should be at least two alphanumeric characters`);
  throw invalid(
    `create ${name}: "${name}" includes invalid characters for a local volume name, only "[a-zA-Z0-9][a-zA-Z0-9_.-]" are allowed. If you intended to pass a host directory, use absolute path`,
  );
}

export const isLocal = (driver: string): boolean => ['', 'local'].includes(driver);

const isBind = (options: string): boolean => /(^|,)r?bind(,|$)/.test(options);

/** @returns the directory of this host that has a volume's files. Undefined for other storage, and for a cache. */
export function directoryOf({ Driver, Labels, Mountpoint, Options }: Volume): string | undefined {
  if (!isLocal(Driver) || Labels?.[skeinLabels.cache.key] === 'true') return undefined;
  if (Options === null) return Mountpoint;
  const { device = '', o = '' } = Options;
  return isBind(o) && !isSystemPath(device) ? device : undefined;
}

/** Checks the options of a new volume. @throws SkeinError InvalidArgument in Docker's words. */
export function checkDriver(driver: string, options: Readonly<Record<string, string>>, volume = ''): void {
  const rejected = (why: string): SkeinError => invalid(volume === '' ? why : `create ${volume}: ${why}`);
  // Only a plugin knows its options.
  if (!isLocal(driver)) return;
  const names = Object.keys(options);
  if (names.length === 0) return;
  if (names.includes('size'))
    throw rejected('quota size requested but no quota support: limit the size with type=tmpfs and o=size=…');
  const unknown = names.find((name) => !knownOptions.includes(name));
  if (unknown !== undefined) throw rejected(`invalid option: "${unknown}": use type, device and o`);
  const missing = ['device', 'type'].find((name) => !options[name]);
  if (missing !== undefined) throw rejected(`missing required option: "${missing}"`);
}

/**
 * Begins to mount what a volume's options name. A separate process waits for the server, not the daemon.
 * The attempt fails with DeadMount, or with SkeinError Unavailable and the kernel's reason.
 */
export function mountVolume(volume: string, path: string, options: Readonly<Record<string, string>>): Attempt {
  const { type = '', device = '' } = options;
  const what = `local volume ${volume} (type ${type}, device ${device})`;
  const name = `the mount of ${what}`;
  const ended = runMount(path, options).then(
    (hasAnswered) => {
      if (!hasAnswered) throw new DeadMount(name);
    },
    (cause: unknown) => {
      throw new SkeinError('Unavailable', `failed to mount ${what} at ${path}: ${errorText(cause)}`, { cause });
    },
  );
  return { name, since: performance.now(), ended };
}

/** The options may contain passwords, so they are passed in a file, not as arguments. @returns false without an answer. */
async function runMount(path: string, { type = '', device = '', o = '' }: Record<string, string>): Promise<boolean> {
  const directory = await mkdtemp(join(tmpdir(), 'skein-volume-'));
  try {
    const table = join(directory, 'fstab');
    const fields = [device, path, type, (await mountOptions(type, o)) || 'defaults'];
    await writeFile(table, `${fields.map(octal).join(' ')} 0 0\n`, { mode: 0o600 });
    // Internal only: as in Docker, no helper such as mount.nfs has to be installed.
    const { code, errors } = await runForMount(
      'mount',
      ['--internal-only', '--fstab', table, '--target', path],
      mountPatienceMs,
    );
    if (code === 0 || code === null) return code === 0;
    const [line = ''] = errors.split('\n');
    throw new Error(line.replace(/^mount: .*?: /, '').replace(/\.$/, '') || `mount has ended with exit code ${code}`);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** @returns the volume's options with what the kernel needs. */
async function mountOptions(type: string, text: string): Promise<string> {
  // Otherwise, unmounting the volume also unmounts the disks that are mounted inside of the original directory.
  if (isBind(text)) return `rslave,${text}`;
  // The kernel accepts only an IP address in `addr=`.
  const [, host = ''] = /(?:^|,)addr=([^,]*)/.exec(text) ?? [];
  if (!/^(nfs|cifs)/.test(type) || host === '' || isIP(host) !== 0) return text;
  const { address } = await lookup(host);
  return text.replace(`addr=${host}`, `addr=${address}`);
}
