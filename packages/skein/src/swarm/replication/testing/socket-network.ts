/** For tests: a network of managers on one machine, with a Unix socket in a common directory for each. */

import { rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { readLine, unlessAborted } from '../../../base/index.ts';
import type { PeerNetwork } from '../types.ts';

export class SocketNetwork implements PeerNetwork, Disposable {
  readonly #directory: string;
  readonly #nodeId: string;
  readonly #listeners = new Set<(nodeId: string, stream: Duplex) => void>();
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer((socket) => {
    this.#keep(socket);
    unlessAborted(readLine(socket), AbortSignal.timeout(5_000)).then(
      (nodeId) => {
        for (const listener of this.#listeners) listener(nodeId.trim(), socket);
        if (this.#listeners.size === 0) socket.destroy();
      },
      () => socket.destroy(),
    );
  });

  constructor(directory: string, nodeId: string) {
    this.#directory = directory;
    this.#nodeId = nodeId;
    rmSync(this.#path(nodeId), { force: true });
    this.#server.listen(this.#path(nodeId));
  }

  connect(nodeId: string, signal: AbortSignal): Promise<Duplex> {
    return new Promise((resolve, reject) => {
      const socket = connect(this.#path(nodeId));
      this.#keep(socket);
      socket.once('error', reject);
      signal.addEventListener('abort', () => reject(signal.reason), { once: true });
      socket.once('connect', () => {
        socket.write(`${this.#nodeId}\n`);
        resolve(socket);
      });
    });
  }

  onStream(listener: (nodeId: string, stream: Duplex) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  [Symbol.dispose](): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #path(nodeId: string): string {
    return join(this.#directory, `${nodeId}.sock`);
  }

  #keep(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on('error', () => {});
    socket.once('close', () => this.#sockets.delete(socket));
  }
}
