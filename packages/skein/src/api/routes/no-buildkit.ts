/**
 * The answer to clients that look for dockerd's own BuildKit at `POST /grpc`. If that request fails, buildx quietly starts a
 * builder in a container, and `docker build -t x .` succeeds without leaving an image. So the request succeeds, and each call fails.
 */
import { performServerHandshake } from 'node:http2';
import { unlessAborted } from '../../base/index.ts';
import { unsupportedError } from '../errors.ts';
import { rawStream } from '../streams.ts';
import type { Call, Engine, Reply } from '../types.ts';

export const noBuildKit =
  'Skein has no BuildKit of its own. Build without it: set DOCKER_BUILDKIT=0. Or create a builder (docker buildx create --driver docker-container --use), then run docker buildx build --load or docker compose build.';

/** The container that buildx starts by itself is named after the client's context. Those of created builders end in a number. */
const implicitBuilder = /^\/?buildx_buildkit_.*\D$/;
/** gRPC's FAILED_PRECONDITION, which clients neither retry nor take for an older version. */
const status = '9';

export async function refuseBuildKit({ runtime }: Engine, { headers }: Call): Promise<Reply> {
  // Where such a builder exists, scripts may rely on it: Compose and `--load` do get their images from it.
  if (headers.upgrade !== 'h2c' || (await runtime.list()).some(({ Name }) => implicitBuilder.test(Name)))
    throw unsupportedError(noBuildKit);
  return {
    kind: 'hijack',
    contentType: rawStream,
    failure: () => Buffer.alloc(0),
    session: async (socket, signal) => {
      const session = performServerHandshake(socket);
      session.on('stream', (call) => {
        // A client may cancel a call at any time.
        call.on('error', () => undefined);
        const answer = {
          'content-type': 'application/grpc',
          'grpc-status': status,
          'grpc-message': encodeURI(noBuildKit),
        };
        call.respond(answer, { endStream: true });
        call.resume();
      });
      // buildx first connects only to see whether it can, which ends the session with an error.
      session.on('error', () => undefined);
      const closed = new Promise<void>((resolve) => session.once('close', resolve));
      await unlessAborted(closed, signal).catch(() => session.destroy());
    },
  };
}
