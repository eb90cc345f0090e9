/** The connections through which buildx and Compose reach BuildKit. */
import { invalid, unsupportedError } from '../errors.ts';
import { post } from '../reply.ts';
import { rawStream } from '../streams.ts';
import type { Call, Engine, RawSession, Reply, Route } from '../types.ts';

/** The container that buildx starts by itself is named after the client's context. Those of created builders end in a number. */
const implicitBuilder = /^\/?buildx_buildkit_.*\D$/;

export function buildKitRoutes({ buildKit, runtime }: Engine): Route[] {
  return [
    post('/grpc', async (call) => {
      // Scripts may rely on such a builder, which can build for several platforms.
      const builder = (await runtime.list()).find(({ Name }) => implicitBuilder.test(Name))?.Name;
      if (builder) throw unsupportedError(`Remove the container ${builder.slice(1)} to build with Skein's BuildKit.`);
      return upgraded(call, (socket, signal) => buildKit.serveControl(socket, signal));
    }),
    post('/session', (call) => {
      const own = Object.entries(call.headers).filter(([name]) => name.startsWith('x-docker-expose-session-'));
      // Node has joined the values of a repeated header.
      const headers = Object.fromEntries(own.map(([name, value]) => [name, String(value).split(', ')]));
      return upgraded(call, (socket, signal) => buildKit.serveSession(socket, headers, signal));
    }),
  ];
}

function upgraded({ headers }: Call, session: RawSession): Reply {
  if (headers.upgrade === undefined) throw invalid('no upgrade proto in request');
  if (headers.upgrade !== 'h2c') throw invalid(`protocol ${headers.upgrade} not supported`);
  return { kind: 'hijack', contentType: rawStream, failure: () => Buffer.alloc(0), session };
}
