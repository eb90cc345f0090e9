/** Answers the API's clients with an error, so that none waits for a daemon that does not come. */
import { closeSync } from 'node:fs';
import type { Server } from 'node:http';
import { copyDescriptor } from '@skein/netlink';
import { errorText, type Logger } from '../../base/index.ts';
import { backlog } from './files.ts';

const message = 'the Skein daemon is not running: start it with "systemctl start skein" or "skein daemon"';
/** A client has this long for its request, in milliseconds. */
const requestTimeoutMs = 10_000;

export class Refusals {
  readonly #socket: number;
  readonly #logger: Logger;
  #server: Server | undefined;

  /** @param socket a listening descriptor, which stays open until `close`. */
  constructor(socket: number, logger: Logger) {
    this.#socket = socket;
    this.#logger = logger;
  }

  /** While it is off, connections wait in the socket's queue. */
  set(isOn: boolean): void {
    if (!isOn) {
      this.#server?.close();
      this.#server = undefined;
    } else this.#server ??= this.#listen();
  }

  close(): void {
    this.set(false);
    closeSync(this.#socket);
  }

  #listen(): Server {
    // An import would also load Node's HTTP client, while the containers' lookups wait for the keeper.
    const { createServer } = process.getBuiltinModule('node:http');
    const server = createServer((_request, response) => {
      response.writeHead(503, { 'Content-Type': 'application/json', Connection: 'close' });
      response.end(`${JSON.stringify({ message })}\n`);
    });
    server.maxConnections = backlog;
    server.timeout = requestTimeoutMs;
    server.on('error', (error) => this.#logger.warn({ error: errorText(error) }, 'API listener error'));
    // Node calls listen(2) again, which replaces the backlog.
    return server.listen({ fd: copyDescriptor(this.#socket) }, backlog);
  }
}
