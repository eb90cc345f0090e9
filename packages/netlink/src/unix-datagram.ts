/** Datagrams to unix sockets such as the journal's (unix(7)). Node has only stream sockets of that domain. */
import { closeSync } from 'node:fs';
import { SystemError } from './errors.ts';
import { AF_UNIX, SOCK_CLOEXEC, SOCK_DGRAM, SOCK_NONBLOCK } from './kernel/constants.ts';
import { connect, moveUp, send, socket } from './kernel/libc.ts';
import { unixAddress } from './kernel/sockaddr.ts';

export class UnixDatagramClient implements Disposable {
  readonly #descriptor: number;
  #isClosed = false;

  /** Connects to the socket at `path`. @throws SystemError ENOENT, ECONNREFUSED. */
  constructor(path: string) {
    const address = unixAddress(path);
    this.#descriptor = moveUp(socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    try {
      connect(this.#descriptor, address);
    } catch (error) {
      this[Symbol.dispose]();
      throw error;
    }
  }

  /** @returns false if the receiver's queue is full. @throws SystemError if it is gone. */
  send(data: Uint8Array): boolean {
    try {
      send(this.#descriptor, data);
      return true;
    } catch (error) {
      if (error instanceof SystemError && error.code === 'EAGAIN') return false;
      throw error;
    }
  }

  [Symbol.dispose](): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    closeSync(this.#descriptor);
  }
}
