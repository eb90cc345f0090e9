/** The API's further sockets, which keepers hold like the main one. */
import { closeSync, lstatSync } from 'node:fs';
import { copyDescriptor, unixListener } from '@skein/netlink';
import { errorText, type Logger } from '../../base/index.ts';
import { backlog, leadsTo, removeSocket, type SideName, type SocketFile, sideNames } from './files.ts';
import type { FormerKeeper } from './former.ts';

export class SideSockets implements Disposable {
  /** `isWanted`: this daemon has opened it. `isNew`: no keeper would remove its file yet. */
  readonly #held = new Map<SideName, { fd: number; file: SocketFile; isWanted: boolean; isNew: boolean }>();

  get paths(): string[] {
    return [...this.#held.values()].flatMap(({ file }) => file.paths);
  }

  takeOver(former: FormerKeeper, logger: Logger): void {
    for (const name of sideNames) {
      const file = former.sides[name];
      try {
        if (file) this.#held.set(name, { fd: former.copySocket(name), file, isWanted: false, isNew: false });
      } catch (error) {
        logger.warn({ error: errorText(error), path: file?.paths[0] }, 'cannot take a socket from the keeper');
      }
    }
  }

  /** @param claim makes way for a new socket at the path. @returns a descriptor, owned by the caller. */
  async open(name: SideName, path: string, claim: (path: string) => Promise<void>): Promise<number> {
    let socket = this.#held.get(name);
    if (socket === undefined || !leadsTo(path, socket.file)) {
      this.#drop(name);
      await claim(path);
      const fd = unixListener(path, backlog);
      const { ino, dev } = lstatSync(path);
      socket = { fd, file: { paths: [path], ino, dev }, isWanted: true, isNew: true };
    }
    this.#held.set(name, { ...socket, isWanted: true });
    return copyDescriptor(socket.fd);
  }

  /** Removes those that only an earlier daemon has wanted. @returns the descriptors in the order of `sideNames`, and the files. */
  forKeeper(): { fds: (number | 'ignore')[]; files: Partial<Record<SideName, SocketFile>> } {
    for (const [name, socket] of this.#held) {
      socket.isNew = false;
      if (!socket.isWanted) this.#drop(name);
    }
    const files = Object.fromEntries([...this.#held].map(([name, { file }]) => [name, file]));
    return { fds: sideNames.map((name) => this.#held.get(name)?.fd ?? 'ignore'), files };
  }

  [Symbol.dispose](): void {
    for (const { fd, file, isNew } of this.#held.values()) {
      if (isNew) removeSocket(file);
      closeSync(fd);
    }
    this.#held.clear();
  }

  #drop(name: SideName): void {
    const socket = this.#held.get(name);
    if (socket === undefined) return;
    this.#held.delete(name);
    removeSocket(socket.file);
    closeSync(socket.fd);
  }
}
