/** Types that the drivers of remote logs share. */

/** One line of a container's output. */
export interface LogMessage {
  /** Without its line end. */
  readonly line: string;
  /** Set for each piece of a line of more than 16 KiB, and for a last line without an end. */
  readonly partial?: LinePiece;
  readonly stream: 'stdout' | 'stderr';
  /** Nanoseconds since the epoch. */
  readonly time: bigint;
  /** Labels and variables that the log's options select. */
  readonly attributes: Readonly<Record<string, string>>;
}

export interface LinePiece {
  /** The same for all pieces of a line. */
  readonly id: string;
  /** From 1. */
  readonly ordinal: number;
  readonly isLast: boolean;
}

/** The container that a message comes from. */
export interface LogOrigin {
  readonly containerId: string;
  readonly containerName: string;
  readonly imageId: string;
  readonly imageName: string;
  readonly command: string;
  /** RFC 3339. */
  readonly created: string;
  readonly hostname: string;
  readonly tag: string;
}

export type LogOptions = Readonly<Record<string, string>>;

/** A driver: where messages go, and in which form. */
export interface LogDriver {
  /** Options of this driver, besides those of all drivers. */
  readonly options: readonly string[];
  /** @throws SkeinError InvalidArgument, in Docker's words where it has them. */
  address(options: LogOptions): LogAddress;
  /** @throws SkeinError InvalidArgument. */
  delivery?(options: LogOptions): Delivery;
  /** @returns the datagrams, or the pieces of the stream, for one message. */
  encode(message: LogMessage, origin: LogOrigin, options: LogOptions): readonly Uint8Array[];
}

/** How messages are sent. Times are in milliseconds. */
export interface Delivery {
  /** First pause after a failure. */
  readonly retryMs?: number | undefined;
  /** Age at which a connection is replaced, so that the server's name is resolved again. */
  readonly reconnectMs?: number | undefined;
  readonly writeMs?: number | undefined;
  /** Time for a receipt. */
  readonly readMs?: number | undefined;
  /** @returns the bytes with which the server confirms a piece. */
  readonly receiptFor?: (piece: Uint8Array) => Uint8Array;
}

export type LogAddress =
  | { readonly scheme: 'udp'; readonly host: string; readonly port: number }
  | { readonly scheme: 'tcp'; readonly host: string; readonly port: number }
  | { readonly scheme: 'tls'; readonly host: string; readonly port: number; readonly tls: LogTls }
  /** Paths of unix sockets: for a stream, or for datagrams unless the server listens for streams. */
  | { readonly scheme: 'unix'; readonly path: string }
  | { readonly scheme: 'unixgram'; readonly path: string };

/** Paths of PEM files. */
export interface LogTls {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly isInsecure: boolean;
}
