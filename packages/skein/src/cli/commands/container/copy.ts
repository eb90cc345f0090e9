import { lstat, realpath, stat } from 'node:fs/promises';
import { posix, resolve } from 'node:path';
import { PassThrough, pipeline, type Readable } from 'node:stream';
import { pipeline as piped } from 'node:stream/promises';
import { CommandError } from '../../../base/command-error.ts';
import { parseAnswer } from '../../../base/engine-api/common.ts';
import type { PathStat } from '../../../base/engine-api/index.ts';
import { containerPath } from '../../../base/engine-client/containers.ts';
import { EngineError } from '../../../base/engine-client/errors.ts';
import { ifCode } from '../../../base/errors.ts';
import { type Context, command } from '../../command/command.ts';
import { humanSize } from '../../output/index.ts';
import { packLocal, unpackLocal } from './copy-archive.ts';
import { type End, placeOf } from './copy-place.ts';

/** Bits of Go's fs.FileMode, which the daemon's file information uses. */
const goDirectory = 2 ** 31;
const goLink = 2 ** 27;
const statHeader = 'x-docker-container-path-stat';

interface Options {
  readonly followLink: boolean;
  readonly quiet: boolean;
}

export const copy = command(
  'cp [OPTIONS] CONTAINER:SRC_PATH DEST_PATH|- | SRC_PATH|- CONTAINER:DEST_PATH',
  'Copy files/folders between a container and the local filesystem',
  `
  -a, --archive      Archive mode (copy all uid/gid information)
  -L, --follow-link  Always follow symbol link in SRC_PATH
  -q, --quiet        Suppress the summary. It is automatically suppressed if no terminal is attached
  `,
  async (context, flags, [source = '', destination = '']) => {
    if (source === '') throw new CommandError('source can not be empty');
    if (destination === '') throw new CommandError('destination can not be empty');
    const isTerminal = (context.out as NodeJS.WriteStream).isTTY === true;
    const options = {
      followLink: flags.on('follow-link'),
      quiet: flags.changed('quiet') ? flags.on('quiet') : !isTerminal,
    };
    const [from, to] = [splitName(source), splitName(destination)];
    if (from.container && to.container) throw new CommandError('copying between containers is not supported');
    if (from.container) await copyOut(context, from.container, from.path, to.path, options);
    else if (to.container) await copyIn(context, from.path, to.container, to.path, flags.on('archive'), options);
    else throw new CommandError('must specify at least one container source');
  },
  { arity: { min: 2, max: 2 } },
);

/** Splits `container:path`. A local path that contains a colon must begin with `/` or `.`. */
export function splitName(text: string): { container: string; path: string } {
  const colon = text.indexOf(':');
  if (colon < 0 || text.startsWith('/') || text.startsWith('.')) return { container: '', path: text };
  return { container: text.slice(0, colon), path: text.slice(colon + 1) };
}

async function copyOut(
  context: Context,
  container: string,
  path: string,
  destination: string,
  { followLink, quiet }: Options,
): Promise<void> {
  const asked = posix.join('/', path) + (path.endsWith('/.') ? '/.' : '');
  const found = followLink ? await statInside(context, container, asked) : undefined;
  const source = found?.target ?? asked;
  const { body, headers } = await context.client.call('GET', archivePath(container), { query: { path: source } });
  try {
    if (destination === '-') await piped(body, context.out, { end: false });
    else {
      // A followed link keeps its own name, not that of its target.
      const end: End = { path: asked, kind: kindOf(parseStat(String(headers[statHeader] ?? ''))) };
      await unpackOut(context, body, end, absolute(destination), quiet);
    }
  } finally {
    body.destroy();
  }
}

async function unpackOut(context: Context, body: Readable, end: End, local: string, quiet: boolean): Promise<void> {
  const { directory, name } = placeOf(end, await localEnd(local));
  const counted = new Counter(body);
  await unpackLocal(counted.stream, directory, name);
  if (!quiet) context.err.write(summary(counted.bytes, local));
}

async function copyIn(
  context: Context,
  source: string,
  container: string,
  path: string,
  copiesOwner: boolean,
  { followLink, quiet }: Options,
): Promise<void> {
  const destination = await insideEnd(context, container, path);
  const query = { noOverwriteDirNonDir: 'true', copyUIDGID: copiesOwner ? 'true' : undefined };
  const send = (directory: string, stream: Readable) =>
    context.client.text('PUT', archivePath(container), {
      query: { path: directory, ...query },
      stream,
    });
  if (source === '-') {
    if (destination.kind !== 'directory')
      throw new CommandError(`destination "${container}:${path}" must be a directory`);
    await send(destination.path, context.stdin);
    return;
  }
  const asked = absolute(source);
  const found = await localEnd(asked, followLink);
  if (found.kind === 'none') throw new CommandError(`lstat ${asked}: no such file or directory`);
  const { directory, name } = placeOf({ ...found, path: asked }, destination);
  const read = followLink ? await realpath(asked) : asked;
  const counted = new Counter(packLocal(read, name));
  await send(directory, counted.stream);
  if (!quiet) context.err.write(summary(counted.bytes, `${container}:${destination.path}`));
}

const archivePath = (container: string): string => `${containerPath(container)}/archive`;
/** @returns the absolute path, keeping `/` or `/.` at the end. */
const absolute = (path: string): string =>
  resolve(path) + (/(?:\/|^)\.$/.test(path) ? '/.' : path.endsWith('/') ? '/' : '');
const summary = (bytes: number, to: string): string => `Successfully copied ${humanSize(bytes, 3)} to ${to}\n`;

async function localEnd(path: string, followsLink = true): Promise<End> {
  const bare = path.replace(/\/\.?$/, '') || '/';
  const found = await (followsLink ? stat(bare) : lstat(bare)).catch(ifCode('ENOENT'));
  if (found === undefined) return { path, kind: 'none' };
  return { path, kind: found.isDirectory() ? 'directory' : 'other' };
}

const kindOf = (found: PathStat): End['kind'] => (((found.mode ?? 0) & goDirectory) !== 0 ? 'directory' : 'other');

/** @returns information on a path in the container; `target` is set if it is a link. */
async function statInside(
  context: Context,
  container: string,
  path: string,
): Promise<{ found: PathStat; target: string | undefined } | undefined> {
  try {
    const { headers } = await context.client.call('HEAD', archivePath(container), { query: { path } });
    const found = parseStat(String(headers[statHeader] ?? ''));
    const isLink = ((found.mode ?? 0) & goLink) !== 0;
    const target = posix.resolve(posix.dirname(path), found.linkTarget ?? '');
    return { found, target: isLink ? target : undefined };
  } catch (error) {
    // If there is a problem with the container, the request for the archive reports it.
    if (error instanceof EngineError) return undefined;
    throw error;
  }
}

/** @returns the end of the copy in the container, following a link once. */
async function insideEnd(context: Context, container: string, path: string): Promise<End> {
  const asked = posix.join('/', path) + (path.endsWith('/.') ? '/.' : '');
  const first = await statInside(context, container, asked);
  const end = first?.target === undefined ? asked : first.target;
  const last = first?.target === undefined ? first : await statInside(context, container, end);
  return { path: end, kind: last === undefined ? 'none' : kindOf(last.found) };
}

function parseStat(header: string): PathStat {
  return parseAnswer<PathStat>(Buffer.from(header, 'base64').toString()) ?? {};
}

/** Counts the bytes that pass through. */
class Counter {
  readonly stream = new PassThrough();
  bytes = 0;

  constructor(source: Readable) {
    source.on('data', (chunk: Buffer) => {
      this.bytes += chunk.length;
    });
    // An error in one stream closes the other; the reader of the stream reports it.
    pipeline(source, this.stream, () => undefined);
  }
}
