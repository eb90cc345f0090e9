/** The directory that the proxy's containers mount. It is in the exec root, so no key reaches a disk. */
import { createHash } from 'node:crypto';
import { lstat, mkdir, readdir, readFile, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ifCode, makePrivateDirectory } from '../../base/index.ts';
import { writeCache } from '../../base/state/writer.ts';

const folders = ['certificates', 'snippets'];
/** A request may have read the name of a tree just before it was replaced. So this many former trees and pointers stay. */
const formerRoutes = 32;

const digestOf = (text: string): string => createHash('sha256').update(text).digest('hex');

/** The name follows the text, so a Caddyfile that imports it changes with it. */
export const snippetFile = (text: string): string => `snippets/${digestOf(text)}`;

/** Each Caddyfile has its own, so no route is served before the snippet of its service. */
export const pointerFile = (caddyfile: string): string => `routes/${digestOf(caddyfile)}.pointer`;

export class ProxyFiles {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
  }

  create(): void {
    for (const folder of ['', 'routes', ...folders]) makePrivateDirectory(join(this.path, folder));
  }

  /** Replaces the file at once, because a handshake may read it at any time. @returns whether it has changed. */
  async write(file: string, text: string): Promise<boolean> {
    const path = join(this.path, file);
    if ((await readFile(path, 'utf8').catch(ifCode('ENOENT'))) === text) return false;
    writeCache(path, text);
    return true;
  }

  async remove(file: string): Promise<void> {
    await rm(join(this.path, file), { force: true, recursive: true });
  }

  /**
   * Lets the pointer name a tree with these empty files. A tree never changes, so each request sees one whole set of routes.
   * The pointer is a link, because Caddy 2.11.2 allocates a megabyte to read a file. @returns the tree.
   */
  async setRoutes(pointer: string, files: readonly string[]): Promise<string> {
    const name = digestOf(files.join('\n'));
    const [path, draft] = [join(this.path, 'routes', name), join(this.path, 'draft')];
    await this.remove('draft');
    if (!(await lstat(path).catch(ifCode('ENOENT')))) {
      for (const file of [...files, `.name/${name}`]) {
        await mkdir(join(draft, dirname(file)), { recursive: true });
        await writeFile(join(draft, file), '');
      }
      await rename(draft, path);
    }
    await utimes(path, new Date(), new Date());
    await symlink(`${name}/.name`, draft);
    await rename(draft, join(this.path, pointer));
    return `routes/${name}`;
  }

  /** Removes the oldest trees and pointers, except those in use. */
  async pruneRoutes(inUse: readonly string[]): Promise<void> {
    const all = (await readdir(join(this.path, 'routes'))).map((name) => `routes/${name}`);
    const dated = async (file: string) => ({ file, time: (await lstat(join(this.path, file))).mtimeMs });
    const former = await Promise.all(all.filter((file) => !inUse.includes(file)).map(dated));
    for (const { file } of former.sort((a, b) => b.time - a.time).slice(formerRoutes)) await this.remove(file);
  }

  /** Removes the other certificates and snippets. The directory stays, because a container may have mounted it. */
  async retain(files: ReadonlySet<string>): Promise<void> {
    for (const folder of folders)
      for (const name of (await readdir(join(this.path, folder)).catch(ifCode('ENOENT'))) ?? [])
        if (!files.has(`${folder}/${name}`)) await this.remove(`${folder}/${name}`);
  }
}
