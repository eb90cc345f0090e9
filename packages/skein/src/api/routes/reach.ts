/** Connections to a service's tasks, and captures of their packets. */
import { setMaxListeners } from 'node:events';
import { errorText } from '../../base/index.ts';
import { maximumSnapshot } from '../../tasks/reach/index.ts';
import { invalid } from '../errors.ts';
import { numberParameter, pathParameter } from '../parameters.ts';
import { post } from '../reply.ts';
import { frame, multiplexedStream, rawStream, type StreamName, write } from '../streams.ts';
import type { Call, Engine, RawSession, Route } from '../types.ts';

/** Only a write shows that a client's machine has gone. */
const probeMs = 5_000;
const nothing = Buffer.alloc(0);

export function reachRoutes({ taskReach }: Engine): Route[] {
  return [
    post('/skein/services/:id/forward', async (call) => {
      const port = inRange(call, 'port', 65_535);
      if (port === undefined) throw invalid('port is missing: name the TCP port of the tasks');
      const session = await taskReach.forward(pathParameter(call, 'id'), port, call.signal);
      return { kind: 'hijack', contentType: rawStream, session, failure: () => nothing };
    }),
    post('/skein/services/:id/capture', async (call) => {
      const wish = {
        filter: call.query.get('filter') ?? '',
        snapshot: inRange(call, 'snapshot', maximumSnapshot) ?? maximumSnapshot,
        count: inRange(call, 'count', Number.MAX_SAFE_INTEGER) ?? Number.POSITIVE_INFINITY,
      };
      // Each task listens to it.
      setMaxListeners(0, call.signal);
      const run = await taskReach.capture(pathParameter(call, 'id'), wish, call.signal);
      const session: RawSession = async (connection, signal) => {
        const send = (stream: StreamName, bytes: Buffer) => write(connection, frame(stream, bytes), signal);
        const stopping = new AbortController();
        const stop = (): void => stopping.abort();
        connection.setMaxListeners(0).on('data', stop).once('end', stop);
        using probes = new DisposableStack();
        probes.adopt(
          setInterval(() => connection.writableNeedDrain || void send('stdout', nothing), probeMs),
          clearInterval,
        );
        await run(
          { data: (blocks) => send('stdout', blocks), notice: (line) => send('stderr', Buffer.from(`${line}\n`)) },
          AbortSignal.any([stopping.signal, signal]),
        );
        // It tells a complete capture from a lost connection.
        await send('stderr', nothing);
      };
      const failure = (error: unknown) => frame('systemerr', Buffer.from(errorText(error)));
      return { kind: 'hijack', contentType: multiplexedStream, session, failure };
    }),
  ];
}

function inRange(call: Call, name: string, most: number): number | undefined {
  const value = numberParameter(call, name);
  if (value !== undefined && (value < 1 || value > most)) throw invalid(`invalid ${name} ${value}: use 1 to ${most}`);
  return value;
}
