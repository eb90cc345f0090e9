/** Finds the data that a container has written to its own layer, as opposed to caches, logs and programs. */
import { execFile } from 'node:child_process';
import type { FileHandle } from 'node:fs/promises';
import { posix } from 'node:path';
import type { DataPlace } from '../../../base/containers/rescue-facts.ts';
import { ifCode } from '../../../base/index.ts';
import { isWithin } from '../mounts/table.ts';
import { placeholder } from '../user-paths/files.ts';
import { entriesOf, openDirectoryAt, type RootDirectory } from './root-directory.ts';

/** A new database of PostgreSQL has about 40 MB. */
const muchBytes = 10_000_000;
const mostPlaces = 4;
/** The search ends after about 20,000 files, which are much in any case. */
const listLimits = { maxBuffer: 2 ** 21, timeout: 30_000 };
/** The unit of find's `%b`. */
const blockBytes = 512;
/** The kernel's clock for files lags. */
const timeMarginMs = 1_000;
/** Levels of an image's empty directories that are searched for a file. */
const deepestSearch = 4;

const scratchPaths = [
  ...['bin', 'sbin', 'lib', 'lib64', 'include'].flatMap((name) => [`/${name}`, `/usr/${name}`, `/usr/local/${name}`]),
  ...['/dev', '/proc', '/sys', '/run', '/var/run', '/usr/local/bundle'],
  ...['apt', 'dpkg', 'dnf', 'rpm'].map((name) => `/var/lib/${name}`),
];
const scratchNames = `tmp temp .tmp cache caches .cache __pycache__ log logs .git node_modules site-packages vendor venv
  .venv .npm .yarn .pnpm-store .m2 .gradle .cargo .next .nuxt build dist target assets static staticfiles`.split(/\s+/);
/** Kafka and LevelDB keep data in files such as 000003.log. */
const scratchFile = /^(?!00).*\.log([.-].*)?$|\.(pyc|jar|so|tmp|cache)$|^core(\.\d+)?$/;
/** In the top directory of PostgreSQL, MySQL and MongoDB. */
const serverFile = /^(PG_VERSION|ibdata1|WiredTiger)$/;
/** These are data at any size. */
const databaseFile = /\.(sqlite3?|rdb|aof)$/;

export const isScratch = (path: string): boolean =>
  scratchPaths.some((each) => isWithin(path, each)) || path.split('/').some((name) => scratchNames.includes(name));

interface Entry {
  readonly path: string;
  /** Undefined unless it is a file with data. */
  readonly bytes: number | undefined;
}

export interface Layer {
  readonly upper: string;
  /** When the container was created, in milliseconds since the epoch. */
  readonly since: number;
  readonly mountPoints: readonly string[];
  readonly openImage: () => Promise<RootDirectory | undefined>;
}

/** @returns the largest first. */
export async function findData({ upper, since, mountPoints, openImage }: Layer): Promise<DataPlace[]> {
  const entries = (await list(upper, since)).filter(({ path }) => !mountPoints.some((each) => isWithin(each, path)));
  const files = entries.filter(({ bytes }) => bytes !== undefined);
  if (!isMuch(files)) return [];
  await using image = await openImage();
  const finder = new PlaceFinder(entries, image);
  const owners = new Map<Entry, string>();
  for (const file of files) owners.set(file, await finder.placeOf(file.path));
  const paths = [...Map.groupBy(files, (file) => owners.get(file) ?? '')].flatMap(([path, own]) =>
    isMuch(own) ? path : [],
  );
  const places: DataPlace[] = [];
  for (const path of paths.filter((inner) => !paths.some((outer) => outer !== inner && isWithin(inner, outer)))) {
    const within = files.filter((file) => isWithin(file.path, path));
    const hasImageFiles = (await finder.inImage(path)) !== 'nothing';
    places.push({ path, bytes: sizeOf(within), hasImageFiles, isServer: within.some(isOfServer) });
  }
  return places.sort((left, right) => right.bytes - left.bytes).slice(0, mostPlaces);
}

const sizeOf = (files: readonly Entry[]): number => files.reduce((sum, { bytes = 0 }) => sum + bytes, 0);
const isOfServer = ({ path }: Entry): boolean => serverFile.test(posix.basename(path));
const isMuch = (files: readonly Entry[]): boolean =>
  sizeOf(files) >= muchBytes || files.some((file) => isOfServer(file) || databaseFile.test(file.path));

/** find follows no link that a running container puts in its way. */
async function list(upper: string, since: number): Promise<Entry[]> {
  const skipped = [
    ...scratchPaths.flatMap((path) => ['-path', `.${path}`, '-o']),
    ...scratchNames.flatMap((name) => ['-name', name, '-o']),
  ];
  const words = ['.', '-ignore_readdir_race', '-mindepth', '1', '-printf', '%y %b %T@ /%P\\0'];
  const output = await new Promise<string>((resolve, reject) => {
    const all = [...words, '(', ...skipped, '-false', ')', '-prune'];
    execFile('find', all, { ...listLimits, cwd: upper }, (error, stdout) => {
      // find ends with 1 if a directory vanishes meanwhile.
      if (error && error.code !== 1 && error.code !== 'ERR_CHILD_PROCESS_STDIO_MAXBUFFER') reject(error);
      else resolve(stdout);
    });
  });
  return [...output.matchAll(/(\w) (\d+) (\S+) ([^\0]+)\0/g)].map(([, type, blocks, seconds, path = '']) => {
    // Older files come from the image or from a package. A `chown` copies them to the layer.
    const isData =
      type === 'f' && Number(seconds) * 1000 >= since - timeMarginMs && !scratchFile.test(posix.basename(path));
    return { path, bytes: isData ? Number(blocks) * blockBytes : undefined };
  });
}

type Content = 'nothing' | 'files' | 'server';

/** Finds the directory that a volume should have covered. Half of a database would be useless. */
class PlaceFinder {
  readonly #image: RootDirectory | undefined;
  /** By directory. */
  readonly #children = new Map<string, Set<string>>();
  readonly #contents = new Map<string, Content>();
  readonly #servers: ReadonlySet<string>;

  constructor(entries: readonly Entry[], image: RootDirectory | undefined) {
    this.#image = image;
    this.#servers = new Set(entries.filter(isOfServer).map(({ path }) => posix.dirname(path)));
    for (let { path } of entries)
      for (; path !== '/'; path = posix.dirname(path))
        this.#children.set(posix.dirname(path), (this.#children.get(posix.dirname(path)) ?? new Set()).add(path));
  }

  /** @returns the file itself if it is in `/`, which no volume can cover. */
  async placeOf(file: string): Promise<string> {
    let path = '';
    for (const name of file.split('/').slice(1, -1)) {
      path += `/${name}`;
      const content = await this.inImage(path);
      if (content === 'server' || this.#servers.has(path)) break;
      if (content === 'nothing' && (this.#children.get(path)?.size ?? 0) > 1) break;
    }
    return path || file;
  }

  async inImage(path: string): Promise<Content> {
    const known = this.#contents.get(path);
    if (known) return known;
    await using directory = await this.#image?.directory(path).catch(ifCode('NotFound', 'InvalidArgument'));
    const content = directory ? await contentOf(directory, deepestSearch) : 'nothing';
    this.#contents.set(path, content);
    return content;
  }
}

async function contentOf(directory: FileHandle, levels: number): Promise<Content> {
  const directories: string[] = [];
  let hasFiles = false;
  for await (const entry of entriesOf(directory)) {
    if (serverFile.test(entry.name)) return 'server';
    if (entry.isDirectory()) directories.push(entry.name);
    else hasFiles ||= !placeholder.test(entry.name);
  }
  if (hasFiles) return 'files';
  for (const name of directories) {
    await using child = await openDirectoryAt(directory, name);
    if (levels === 0 || (child && (await contentOf(child, levels - 1)) !== 'nothing')) return 'files';
  }
  return 'nothing';
}
