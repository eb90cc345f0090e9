/** A line of `service logs`, as a worker published it. */
export interface ClusterLogMessage {
  readonly nodeId: string;
  readonly serviceId: string;
  readonly taskId: string;
  readonly stream: 'stdout' | 'stderr';
  /** RFC 3339 with nanoseconds, '' if unknown. */
  readonly timestamp: string;
  readonly data: Uint8Array;
  readonly attributes: Readonly<Record<string, string>>;
}

export interface ClusterLogRequest {
  readonly serviceIds: readonly string[];
  readonly taskIds: readonly string[];
  readonly follow: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly tail?: number;
  readonly since?: bigint;
  readonly signal: AbortSignal;
}

/** The manager's side of the log broker. */
export interface ClusterLogs {
  subscribe(request: ClusterLogRequest): AsyncIterable<ClusterLogMessage>;
}
