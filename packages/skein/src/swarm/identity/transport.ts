import { Code, ConnectError, type Transport } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { type ErrorCode, errorText, RpcError, SkeinError } from '../../base/index.ts';
import { type ConnectionSecurity, VerifiedSessionManager } from './verified-session.ts';

/** An HTTP/2 connection to a manager, opened by the first call. */
export interface ManagerConnection extends Disposable {
  readonly address: string;
  readonly transport: Transport;
  /** Whether there is a connection that has not ended. */
  readonly isOpen: boolean;
  /** Calls `listener` after the handshakes of TCP and of TLS, in place of an earlier listener. */
  onProgress(listener: (() => void) | undefined): void;
  /** Calls `answered` after an HTTP/2 PING has returned. Never does on a connection that has ended. */
  ping(answered: () => void): void;
  /** Ends the connection, and fails its calls. */
  abort(reason: ConnectError): void;
  /** Converts an error of a call into the RpcError that Docker would print. */
  error(thrown: unknown): RpcError;
}

/** An agent accepts messages of any size from its manager (swarmkit agent: MaxCallRecvMsgSize). */
const anySize = 0xff_ff_ff_ff;
/** A server that is not trusted yet is only asked for its root certificates. */
const untrustedBytes = 1024 * 1024;

/** Prepares a connection to `host:port`. The first call opens it. The caller disposes it. */
export function connectManager(address: string, security: ConnectionSecurity): ManagerConnection {
  const baseUrl = `https://${address}`;
  const sessionManager = new VerifiedSessionManager(baseUrl, security);
  const readMaxBytes = security.rootCa === undefined ? untrustedBytes : anySize;
  const transport = createGrpcTransport({ baseUrl, sessionManager, readMaxBytes });
  return {
    address,
    transport,
    get isOpen() {
      return sessionManager.isOpen;
    },
    onProgress: (listener) => {
      sessionManager.onProgress = listener;
    },
    ping: (answered) => sessionManager.ping(answered),
    abort: (reason) => sessionManager.abort(reason),
    error: (thrown) => toRpcError(thrown, address, sessionManager.state() !== 'open'),
    [Symbol.dispose]: () => sessionManager.abort(new ConnectError('connection closed', Code.Canceled)),
  };
}

/** Go's text for dial errors (net.OpError), by Node's error code. */
const dialCauses: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connect: connection refused',
  EHOSTUNREACH: 'connect: no route to host',
  ENETUNREACH: 'connect: network is unreachable',
  ETIMEDOUT: 'i/o timeout',
  ENOTFOUND: 'no such host',
};

function toRpcError(thrown: unknown, address: string, notConnected: boolean): RpcError {
  if (thrown instanceof RpcError) return thrown;
  const error = ConnectError.from(thrown);
  const code = codeName(error.code);
  const systemCode = systemErrorCode(error);
  // The reason why this side rejected the server, if it did.
  const refused = causesOf(error).find((cause) => cause instanceof SkeinError);
  if (refused !== undefined) {
    const text = `connection error: desc = "transport: authentication handshake failed: ${refused.message}"`;
    return new RpcError('Unavailable', text, { cause: thrown });
  }
  const dialFailed = systemCode !== undefined && (code === 'Unavailable' || code === 'Internal' || code === 'Unknown');
  if (dialFailed || (notConnected && code === 'DeadlineExceeded')) {
    const cause = dialCauses[systemCode ?? 'ETIMEDOUT'] ?? errorText(error.cause ?? error);
    const text = `connection error: desc = "transport: Error while dialing: dial tcp ${address}: ${cause}"`;
    return new RpcError('Unavailable', text, { cause: thrown });
  }
  return new RpcError(code, error.rawMessage, { cause: thrown });
}

/** Searches the causes for a system error code (`ECONNREFUSED`, `ERR_TLS_…`). */
function systemErrorCode(error: Error): string | undefined {
  const codes = causesOf(error).map((cause) => (cause as NodeJS.ErrnoException).code);
  return codes.find((code) => typeof code === 'string' && !code.startsWith('ERR_HTTP2'));
}

/** @returns the chain of causes, the nearest first. It is limited, because causes may form a circle. */
function causesOf({ cause }: Error, most = 5): Error[] {
  return most > 0 && cause instanceof Error ? [cause, ...causesOf(cause, most - 1)] : [];
}

/** @returns the name of a Connect code in our vocabulary (the same names). */
export function codeName(code: Code): ErrorCode {
  return Code[code] as ErrorCode;
}

/** @returns the Connect code for any error of ours; what has no code is Unknown, as in grpc-go. */
export function connectCode(error: unknown): Code {
  if (error instanceof ConnectError) return error.code;
  if (!(error instanceof SkeinError)) return Code.Unknown;
  if (error.code === 'Conflict' || error.code === 'NotModified') return Code.FailedPrecondition;
  return Code[error.code];
}
