/** The directory that the proxy's containers mount. It is in the exec root, so no key reaches a disk. */
import { createHash } from 'node:crypto';
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ifCode, makePrivateDirectory } from '../../base/index.ts';
import { writeCache } from '../../base/state/writer.ts';

const folders = ['certificates', 'snippets'];

/** The name follows the text, so a Caddyfile that imports it changes with it. */
export const snippetFile = (text: string): string => `snippets/${createHash('sha256').update(text).digest('hex')}`;

export class ProxyFiles {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
  }

  create(): void {
    for (const folder of ['', ...folders]) makePrivateDirectory(join(this.path, folder));
  }

  /** Replaces the file at once, because a handshake may read it at any time. @returns whether it has changed. */
  async write(file: string, text: string): Promise<boolean> {
    const path = join(this.path, file);
    if ((await readFile(path, 'utf8').catch(ifCode('ENOENT'))) === text) return false;
    writeCache(path, text);
    return true;
  }

  /** Removes the other certificates and snippets. The directory stays, because a container may have mounted it. */
  async retain(files: ReadonlySet<string>): Promise<void> {
    for (const folder of folders)
      for (const name of (await readdir(join(this.path, folder)).catch(ifCode('ENOENT'))) ?? [])
        if (!files.has(`${folder}/${name}`)) await rm(join(this.path, folder, name), { force: true });
  }
}
