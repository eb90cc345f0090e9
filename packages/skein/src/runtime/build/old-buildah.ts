/** Corrects what buildah before 1.39, such as Debian 12's, gets wrong without a word. */
import { createHash, type Hash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { lstat, readdir, readlink, realpath } from 'node:fs/promises';
import { join, normalize } from 'node:path';
import { ifCode, newHexId } from '../../base/index.ts';
import type { Mount } from './dockerfile.ts';
import { copyTree } from './process.ts';

/**
 * It mounts something over each `VOLUME`, also of the base image, so that the changes of a step there are lost. This script
 * removes these mounts from a bundle. buildah has bound their sources again, so only the kernel knows them.
 */
export const withoutVolumes = `
const path = process.argv[1] + '/config.json';
const spec = JSON.parse(fs.readFileSync(path, 'utf8'));
const bound = fs.readFileSync('/proc/self/mountinfo', 'utf8').split('\\n').map((line) => line.split(' '));
const isVolume = ({ type, source = '' }) => type === 'overlay'
  ? source.includes('/userdata/overlay/')
  : bound.some(([, , , root, point]) => point === source && root.includes('/userdata/buildah-volumes/'));
fs.writeFileSync(path, JSON.stringify({ ...spec, mounts: spec.mounts.filter((mount) => !isVolume(mount)) }));`;

/** Its cache ignores the files of a bind mount, and a writable one changes the context for later steps. */
export class BindMounts {
  /** For buildah. Complete when all mounts are adapted. */
  readonly flags: string[] = [];
  readonly #context: string;
  readonly #signal: AbortSignal;

  /** Copies of the context are made beside it. */
  constructor(context: string, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
  }

  /** @returns a word that changes whenever the mounted files do. */
  async adapt(mount: Mount): Promise<string> {
    // The files of a stage or an image are not known yet, so the step always runs.
    if (mount.has('from')) return newHexId().slice(0, 16);
    if (['rw', 'readwrite'].some((key) => mount.has(key) && mount.get(key) !== 'false')) {
      const name = `skein-copy-${this.flags.length}`;
      const copy = join(this.#context, '..', name);
      await copyTree(this.#context, copy, this.#signal);
      this.flags.push(`--build-context=${name}=${copy}`);
      mount.set('from', name);
    }
    const root = await realpath(this.#context);
    const source = normalize(`/${mount.get('source') ?? mount.get('src') ?? ''}`);
    // A variable or a link may lead to any file of the context.
    const path = await realpath(join(root, source)).catch(ifCode('ENOENT', 'ENOTDIR', 'ELOOP'));
    const hash = createHash('sha256');
    await this.#digest(Buffer.from(path?.startsWith(`${root}/`) ? path : root), hash);
    return hash.digest('hex').slice(0, 16);
  }

  async #digest(path: Buffer, hash: Hash): Promise<void> {
    this.#signal.throwIfAborted();
    const file = await lstat(path);
    hash.update(`\0${file.mode} ${file.isFile() ? file.size : ''}\0`);
    if (file.isSymbolicLink()) hash.update(await readlink(path, 'buffer'));
    if (file.isFile()) for await (const chunk of createReadStream(path)) hash.update(chunk);
    if (!file.isDirectory()) return;
    for (const name of (await readdir(path, 'buffer')).sort(Buffer.compare))
      await this.#digest(Buffer.concat([path, Buffer.from('/'), name]), hash.update(name));
    hash.update('/');
  }
}
