/** The client's end of a forward. All its connections share one of the API, so they need no further login. */
import type { ClientHttp2Session } from 'node:http2';
import type { Socket } from 'node:net';
import type { Duplex, Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import {
  breakOff,
  forwardOptions,
  forwardPaths,
  joinConnections,
  superviseForward,
} from '../../../base/network/forward.ts';

export class ForwardSession implements Disposable {
  /** Resolves with the reason. */
  readonly ended: Promise<string>;
  readonly #session: ClientHttp2Session;
  readonly #connection: Duplex;
  /** BOUNDED by the file descriptors of this process. The daemon resets those beyond its limit. */
  readonly #carried = new Set<Socket>();

  /** @param notices gets the daemon's lines about tasks and failures. */
  constructor(connection: Duplex, notices: Writable) {
    // Other commands should not wait for this module.
    const { connect } = process.getBuiltinModule('node:http2');
    this.#connection = connection;
    this.#session = connect('http://skein', { ...forwardOptions, createConnection: () => connection });
    this.ended = superviseForward(this.#session, connection).then((error) => error?.message ?? 'the daemon closed it');
    this.#session
      .request({ ':path': forwardPaths.notices })
      .setEncoding('utf8')
      .on('data', (lines: string) => notices.write(lines))
      // `ended` has the reason.
      .on('error', () => {});
  }

  carry(client: Socket): void {
    if (this.#session.closed || this.#session.destroyed) {
      breakOff(client);
      return;
    }
    this.#carried.add(client);
    client.once('close', () => this.#carried.delete(client));
    void joinConnections(client, this.#session.request({ ':method': 'CONNECT', ':authority': 'task' }));
  }

  /** @returns the answer. @throws Error with the daemon's reason. */
  async post(path: string): Promise<string> {
    const request = this.#session.request({ ':method': 'POST', ':path': path }, { endStream: true });
    let status = 0;
    request.once('response', (headers) => {
      status = headers[':status'] ?? 0;
    });
    const body = await text(request);
    if (status !== 200) throw new Error(body || 'the daemon did not answer');
    return body;
  }

  [Symbol.dispose](): void {
    for (const client of this.#carried) breakOff(client);
    this.#session.destroy();
    this.#connection.destroy();
  }
}
