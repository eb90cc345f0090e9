/** This host's images as the content store of a session. BuildKit reads base images from it, and writes only the blobs that it lacks. */
import { create, type DescMessage, fromBinary, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { SkeinError } from '../../base/index.ts';
import type { BuildStore } from '../container/types.ts';
import {
  InfoResponseSchema,
  ReadContentRequestSchema,
  ReadContentResponseSchema,
  StatusResponseSchema,
  WriteContentRequestSchema,
  WriteContentResponseSchema,
} from '../containerd/gen/content_pb.js';
import { answer, type Incoming, messagesOf, only, textOf } from './grpc.ts';

/** The store from which base images come. */
export const storeName = 'skein';
const service = '/containerd.services.content.v1.Content/';

/** @returns which store a call asks, if it is a call to one. */
export function storeOf({ path, headers }: Incoming): 'images' | 'export' | undefined {
  const name = path.startsWith(service) ? headers['buildkit-attachable-store-id'] : undefined;
  return name === `oci:${storeName}` ? 'images' : name === 'export' ? 'export' : undefined;
}

const encode = <Schema extends DescMessage>(schema: Schema, value: MessageInitShape<Schema>): Uint8Array =>
  toBinary(schema, create(schema, value));

async function* each<From, To>(source: AsyncIterable<From>, convert: (item: From) => To): AsyncGenerator<To> {
  for await (const item of source) yield convert(item);
}

/** BuildKit can neither list nor delete blobs. */
export async function answerContent(call: Incoming, store: BuildStore): Promise<void> {
  const requests = messagesOf(call.stream);
  switch (call.path.slice(service.length)) {
    case 'Info': {
      const digest = textOf(await only(requests));
      return answer(call, [encode(InfoResponseSchema, { info: { digest, size: await store.sizeOf(digest) } })]);
    }
    case 'Read': {
      const pieces = store.read(fromBinary(ReadContentRequestSchema, await only(requests)), call.signal);
      return answer(
        call,
        each(pieces, (piece) => encode(ReadContentResponseSchema, piece)),
      );
    }
    case 'Write': {
      const written = store.write(
        each(requests, (bytes) => fromBinary(WriteContentRequestSchema, bytes)),
        call.signal,
      );
      return answer(
        call,
        each(written, (progress) => encode(WriteContentResponseSchema, progress)),
      );
    }
    case 'Status':
      return answer(call, [encode(StatusResponseSchema, await store.status(textOf(await only(requests))))]);
    default:
      throw new SkeinError('Unimplemented', `Skein's images do not offer ${call.path}`);
  }
}
