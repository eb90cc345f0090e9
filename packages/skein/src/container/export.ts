/** `docker export`: a container's own file system as a tar archive, without its volumes and binds. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import { SkeinError } from '../common/index.ts';
import type { Container } from './container.ts';
import { openOwnRoot } from './container-root.ts';
import type { Context } from './context.ts';

/** Exit codes of tar(1). Files that change or vanish meanwhile are not an error: a running container may be exported. */
const filesChanged = 1;

/** Passes the archive to `target`. Ends it early when `signal` aborts. @throws SkeinError Internal if it is incomplete. */
export async function exportContainer(
  context: Context,
  container: Container,
  target: (archive: Readable) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const { id } = container;
  const open = () => openOwnRoot(context, id);
  await using root = await container.whileRunning(open, open);
  await using directory = await root.directory('/');
  // Names without `./`, as in dockerd's archives.
  const names = ['--transform=s,^\\./,,S', '-C', '/proc/self/fd/3', '-cf', '-', '.'];
  const words = ['--numeric-owner', '--xattrs', '--xattrs-include=security.capability', ...names];
  const child = spawn('tar', words, { stdio: ['ignore', 'pipe', 'ignore', directory.fd], signal });
  const ended = once(child, 'close') as Promise<[number | null]>;
  ended.catch(() => undefined);
  if (child.stdout) await target(child.stdout);
  if (signal.aborted) return;
  const [exitCode] = await ended;
  if (exitCode === null || exitCode > filesChanged)
    throw new SkeinError('Internal', `could not read all files of container ${id}: tar ended with code ${exitCode}`);
}
