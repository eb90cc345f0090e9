/** A unix socket that leads to a forward's port. sshd connects to it, so that no process has to relay the bytes. */
import { once } from 'node:events';
import { chmodSync, chownSync, readdirSync, rmSync, statSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { newObjectId } from '../../base/index.ts';

const prefixOf = (apiSocket: string): string => `${apiSocket}.forward-`;

/** Removes what a killed daemon has left. */
export function removeForwardSockets(apiSocket: string): void {
  const directory = dirname(apiSocket);
  for (const entry of readdirSync(directory, { withFileTypes: true }))
    if (entry.isSocket() && entry.name.startsWith(basename(prefixOf(apiSocket))))
      rmSync(join(directory, entry.name), { force: true });
}

export class ForwardSocket implements Disposable {
  readonly path: string;
  readonly #server;
  #state: 'new' | 'reached' | 'open' = 'new';

  private constructor(path: string, carry: (connection: Socket) => void) {
    this.path = path;
    this.#server = createServer({ allowHalfOpen: true }, (connection) => {
      if (this.#state === 'open') return carry(connection);
      this.#state = 'reached';
      connection.destroy();
    });
  }

  /** It has the permissions of the API's socket. Until `open`, it closes each connection, so the client can try the way. */
  static async listen(apiSocket: string, carry: (connection: Socket) => void): Promise<ForwardSocket> {
    using opened = new DisposableStack();
    const socket = opened.use(new ForwardSocket(prefixOf(apiSocket) + newObjectId().slice(0, 12), carry));
    await once(socket.#server.listen(socket.path), 'listening');
    // Without a listener, an accept(2) that finds no free file descriptor would end the process.
    socket.#server.on('error', () => {});
    const { uid, gid, mode } = statSync(apiSocket);
    chownSync(socket.path, uid, gid);
    chmodSync(socket.path, mode & 0o777);
    opened.move();
    return socket;
  }

  /** @returns false, and closes the socket, if no connection has arrived. */
  open(): boolean {
    if (this.#state === 'new') this[Symbol.dispose]();
    else this.#state = 'open';
    return this.#state === 'open';
  }

  /** Also removes the file. */
  [Symbol.dispose](): void {
    this.#server.close();
  }
}
