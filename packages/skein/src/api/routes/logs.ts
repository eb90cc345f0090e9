/** Logs of containers, services and tasks, with frames, timestamps and details. */

import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import type { LogEntry, LogOptions } from '../../runtime/container/types.ts';
import type { ClusterLogs } from '../../swarm/manager/sessions/logs/types.ts';
import { visibleDetails } from '../access/visible.ts';
import { invalid } from '../errors.ts';
import { flagParameter, pathParameter, timeParameter } from '../parameters.ts';
import { get } from '../reply.ts';
import { frame, outputFailure, outputType, write } from '../streams.ts';
import type { Call, Engine, Reply, Route, StreamWriter } from '../types.ts';
import { inOrderOfTime } from './log-order.ts';

interface LogQuery {
  /** Selects the lines. */
  readonly options: LogOptions & { readonly signal: AbortSignal };
  readonly timestamps: boolean;
  readonly details: boolean;
}

export function logRoutes(engine: Engine): Route[] {
  return [
    get('/containers/:id/logs', async (call) => {
      const query = logQuery(call);
      const id = engine.runtime.find(pathParameter(call, 'id'));
      const { Config } = await engine.runtime.inspect(id);
      // Opened before the answer begins, so that errors have an HTTP status.
      const entries = engine.runtime.logs(id, query.options);
      return lines(call, query, Config.Tty, entries);
    }),
    get('/services/:id/logs', (call) => {
      const query = logQuery(call);
      const { id, spec } = engine.swarm.control().findService(pathParameter(call, 'id'));
      return lines(call, query, hasTty(spec?.task), clusterLines(engine.swarm.logs(), { serviceIds: [id] }, query));
    }),
    get('/tasks/:id/logs', (call) => {
      const query = logQuery(call);
      const { id, spec } = engine.swarm.control().findTask(pathParameter(call, 'id'));
      return lines(call, query, hasTty(spec), clusterLines(engine.swarm.logs(), { taskIds: [id] }, query));
    }),
  ];
}

function logQuery(call: Call): LogQuery {
  const stdout = flagParameter(call, 'stdout');
  const stderr = flagParameter(call, 'stderr');
  if (!stdout && !stderr) throw invalid('Bad parameters: you must choose at least one stream');
  const since = timeParameter(call, 'since');
  const until = timeParameter(call, 'until');
  const tail = call.query.get('tail') ?? '';
  const options = {
    stdout,
    stderr,
    follow: flagParameter(call, 'follow'),
    signal: call.signal,
    ...(since === undefined ? {} : { since }),
    ...(until === undefined ? {} : { until }),
    // `all` and anything that is not a number mean all lines.
    ...(/^\d+$/.test(tail) ? { tail: Number(tail) } : {}),
  };
  return { options, timestamps: flagParameter(call, 'timestamps'), details: flagParameter(call, 'details') };
}

const hasTty = (spec: Task['spec']): boolean => spec?.runtime.case === 'container' && spec.runtime.value.tty;

/** `tail` counts for each task, as in dockerd. The newest of those lines should come last. */
function clusterLines(...request: Parameters<typeof arrivingLines>): AsyncIterable<LogEntry> {
  const { tail, follow } = request[2].options;
  return tail === undefined || follow ? arrivingLines(...request) : inOrderOfTime(arrivingLines(...request));
}

async function* arrivingLines(
  logs: ClusterLogs,
  ids: { serviceIds: string[] } | { taskIds: string[] },
  { options: { until: _never, ...options } }: LogQuery,
): AsyncIterable<LogEntry> {
  for await (const message of logs.subscribe({ serviceIds: [], taskIds: [], ...ids, ...options })) {
    // The CLI identifies a line's task by these three attributes (moby daemon/cluster/services.go: ServiceLogs).
    const attributes = {
      ...message.attributes,
      'com.docker.swarm.node.id': message.nodeId,
      'com.docker.swarm.service.id': message.serviceId,
      'com.docker.swarm.task.id': message.taskId,
    };
    yield { stream: message.stream, timestamp: message.timestamp, line: message.data, attributes };
  }
}

function lines(call: Call, query: LogQuery, tty: boolean, shown: AsyncIterable<LogEntry>): Reply<never> {
  const writeLines: StreamWriter = async (response, signal) => {
    try {
      for await (const entry of shown) {
        const text = Buffer.concat([Buffer.from(prefix(entry, query, call)), entry.line]);
        if (!(await write(response, tty ? text : frame(entry.stream, text), signal))) return;
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  };
  const failure = outputFailure('systemerr', { isRaw: tty, prefix: 'Error grabbing logs: ' });
  return { kind: 'stream', contentType: outputType(tty, call.apiVersion), write: writeLines, failure, isRaw: tty };
}

/** The timestamp and details, each followed by a space (moby httputils/logstream). */
function prefix({ timestamp, attributes = {} }: LogEntry, query: LogQuery, { role }: Call): string {
  const time = query.timestamps ? `${fixedTime(timestamp)} ` : '';
  return query.details
    ? `${time}${detailsText(role?.Role === 'read' ? visibleDetails(attributes) : attributes)} `
    : time;
}

/** RFC 3339 with nine decimals, so that lines align. */
function fixedTime(timestamp: string): string {
  const match = /^(.*:\d{2})(?:\.(\d{1,9}))?(Z|[-+].*)$/.exec(timestamp);
  return match === null ? timestamp : `${match[1]}.${(match[2] ?? '').padEnd(9, '0')}${match[3]}`;
}

function detailsText(attributes: Readonly<Record<string, string>>): string {
  return Object.keys(attributes)
    .sort()
    .map((key) => new URLSearchParams([[key, attributes[key] ?? '']]).toString())
    .join(',');
}
