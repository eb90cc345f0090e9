/** `docker export`: a container's own file system as a tar archive, without its volumes and binds. */
import type { Readable } from 'node:stream';
import type { Context } from '../context.ts';
import type { Container } from '../lifecycle/container.ts';
import { openOwnRoot } from './container-root.ts';
import { sendTar } from './tar.ts';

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
  const options = ['--transform=s,^\\./,,S', '--xattrs', '--xattrs-include=security.capability'];
  await sendTar({ directory, name: '.', options }, target, signal);
}
