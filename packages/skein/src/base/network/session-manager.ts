/** Not part of index.ts: the command line does not need gRPC, and would load it each time. */
import { type ClientHttp2Session, type ClientHttp2Stream, constants } from 'node:http2';
import { Code, ConnectError } from '@connectrpc/connect';
import { Http2SessionManager } from '@connectrpc/connect-node';

/**
 * Connect's session manager, with a listener for errors as long as a session lives. Connect itself stops listening when it
 * replaces a session that has not closed yet, and an `error` event without a listener would end the process. Calls report why
 * a connection ended.
 */
export class SessionManager extends Http2SessionManager {
  #session: ClientHttp2Session | undefined;

  /** Unlike `state()`, it is false as soon as the connection ends. */
  get isOpen(): boolean {
    return this.#session !== undefined && !this.#session.closed && !this.#session.destroyed;
  }

  /** Calls `answered` after an HTTP/2 PING has returned. Never does on a connection that has ended. */
  ping(answered: () => void): void {
    if (this.isOpen) this.#session?.ping((error) => error === null && answered());
  }

  override async request(...call: Parameters<Http2SessionManager['request']>): Promise<ClientHttp2Stream> {
    const stream = await super.request(...call);
    const session = stream.session as ClientHttp2Session | undefined;
    if (session !== undefined && session !== this.#session) {
      this.#session = session;
      session.on('error', () => {});
    }
    failWithoutAnswer(stream);
    return stream;
  }
}

/** Connect would wait forever for the answer on a stream that has closed without an error. */
function failWithoutAnswer(stream: ClientHttp2Stream): void {
  const fail = (): void => {
    if (stream.rstCode === constants.NGHTTP2_NO_ERROR)
      stream.emit('error', new ConnectError('the call was closed without an answer', Code.Unavailable));
  };
  stream.once('close', fail).once('response', () => stream.off('close', fail));
}
