/** The files in which the output of containers is stored. */

export interface LogOptions {
  stdout: boolean;
  stderr: boolean;
  follow: boolean;
  /** Nanoseconds since the epoch; earlier entries are left out. */
  since?: bigint;
  /** Nanoseconds since the epoch; the first later entry ends the reading. */
  until?: bigint;
  /** Number of last lines; undefined means all. */
  tail?: number;
  signal?: AbortSignal;
}

export interface LogEntry {
  stream: 'stdout' | 'stderr';
  /** RFC 3339 with nanoseconds. */
  timestamp: string;
  /** With its line end. */
  line: Uint8Array;
  /** Labels, variables and the tag that the log's options select. */
  attributes?: Readonly<Record<string, string>>;
}

export interface LogUsage {
  /** Of the current file. */
  readonly path: string;
  /** With the rotated files. */
  readonly bytes: number;
  readonly isRotated: boolean;
}

/** How a log is stored. */
export interface LogSettings {
  /** Size at which the file is rotated; infinite if it never is. */
  readonly maximumBytes: number;
  readonly maximumFiles: number;
  /** Whether rotated files are compressed. */
  readonly isCompressed: boolean;
  /** In mode `non-blocking`, output waits in a buffer of this size. Otherwise, the process waits. */
  readonly maximumBufferBytes?: number;
}
