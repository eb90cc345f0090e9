/** Blobs and layers in containerd: writes them under a lease, verifies them, and unpacks layers into snapshots. */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { create } from '@bufbuild/protobuf';
import { Code } from '@connectrpc/connect';
import { notePassed } from '../../base/host/garbage.ts';
import { invalid, retryMs, SkeinError } from '../../base/index.ts';
import {
  applyTimeoutMs,
  type Containerd,
  fromContainerd,
  hasCode,
  isAlreadyExists,
  isNotFound,
  noTimeout,
  snapshotter,
  unlessNotFound,
} from '../containerd/client.ts';
import { WriteAction, type WriteContentRequest, WriteContentRequestSchema } from '../containerd/gen/content_pb.js';
import { type Descriptor, maximumDocumentBytes } from '../registry/manifest.ts';

/** Bytes per write, well below containerd's gRPC limit of 16 MiB. */
const writeChunkBytes = 1024 * 1024;
const abortAttempts = 10;
/** First bytes of a blob, which identify its compression. */
const headBytes = 8;
/** An abandoned lease expires after this many hours. */
const leaseHours = 24;
const leasePrefix = 'skein-';

/** Protects new blobs and snapshots from garbage collection until something refers to them. Disposal ends it. */
export interface Lease extends AsyncDisposable {
  readonly id: string;
  /** Call options that add whatever the call creates to the lease. */
  readonly options: { headers: Record<string, string> };
}

export async function openLease(containerd: Containerd): Promise<Lease> {
  const id = `${leasePrefix}${randomUUID()}`;
  const expire = new Date(Date.now() + leaseHours * 3_600_000).toISOString();
  await containerd.leases.create({ id, labels: { 'containerd.io/gc.expire': expire } });
  return {
    id,
    options: { headers: { 'containerd-lease': id } },
    [Symbol.asyncDispose]: async () => {
      await unlessNotFound(containerd.leases.delete({ id }));
    },
  };
}

/** Ends the leases of a killed daemon. Call it before opening the first one. */
export async function endStrayLeases(containerd: Containerd): Promise<void> {
  const { leases } = await containerd.leases.list({});
  for (const { id } of leases.filter((lease) => lease.id.startsWith(leasePrefix)))
    await unlessNotFound(containerd.leases.delete({ id }));
}

/** @returns whether the content store has the blob. */
export async function hasBlob(containerd: Containerd, digest: string): Promise<boolean> {
  return (await unlessNotFound(containerd.content.info({ digest }))) !== undefined;
}

/** Adds a blob to the lease, which prevents its removal. @returns whether the content store has it already. */
export async function keepBlob(containerd: Containerd, lease: Lease, digest: string): Promise<boolean> {
  await containerd.leases.addResource({ id: lease.id, resource: { id: digest, type: 'content' } });
  return await hasBlob(containerd, digest);
}

/** @returns a document from the content store. @throws SkeinError if it is too large. */
export async function readDocument(containerd: Containerd, digest: string): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  try {
    for await (const { data } of containerd.content.read({ digest })) {
      size += data.length;
      if (size > maximumDocumentBytes)
        throw new SkeinError(
          'ResourceExhausted',
          `${digest} is larger than ${maximumDocumentBytes} bytes, the limit for manifests and configs`,
        );
      chunks.push(data);
    }
  } catch (error) {
    throw fromContainerd(error);
  }
  return Buffer.concat(chunks);
}

/** @yields the bytes of a blob, as fast as they are taken. A reader that stops early ends the call. */
export async function* readBlob(
  containerd: Containerd,
  digest: string,
  signal?: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const left = new AbortController();
  const options = { ...noTimeout, signal: AbortSignal.any([left.signal, ...(signal ? [signal] : [])]) };
  try {
    for await (const { data } of containerd.content.read({ digest }, options)) yield data;
  } catch (error) {
    throw fromContainerd(error);
  } finally {
    left.abort();
  }
}

/** Each write costs a request and an answer, whatever its size. */
async function* inPieces(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let piece = Buffer.allocUnsafe(writeChunkBytes);
  let length = 0;
  for await (const chunk of source) {
    for (let start = 0; start < chunk.length;) {
      const part = chunk.subarray(start, start + piece.length - length);
      piece.set(part, length);
      start += part.length;
      length += part.length;
      if (length < piece.length) continue;
      notePassed(piece);
      yield piece;
      [piece, length] = [Buffer.allocUnsafe(writeChunkBytes), 0];
    }
  }
  if (length > 0) yield piece.subarray(0, length);
}

async function* requests(
  common: { ref: string; expected: string; total: bigint },
  source: AsyncIterable<Uint8Array>,
  labels: Record<string, string>,
  seen: (chunk: Uint8Array) => void,
): AsyncGenerator<WriteContentRequest> {
  let offset = 0n;
  for await (const data of inPieces(source)) {
    seen(data);
    yield create(WriteContentRequestSchema, { ...common, action: WriteAction.WRITE, offset, data });
    offset += BigInt(data.length);
  }
  // The answer has the digest, so the daemon need not compute it too. The commit of an existing blob gets no answer.
  if (!common.expected) yield create(WriteContentRequestSchema, { ...common, action: WriteAction.STAT });
  yield create(WriteContentRequestSchema, { ...common, action: WriteAction.COMMIT, offset, labels });
}

/**
 * Writes a blob. containerd rejects it if the given digest or size does not match. An existing blob is kept.
 * @param blob labels such as `containerd.io/gc.ref.*` name objects that the blob protects from garbage collection.
 * @returns digest, size and first bytes of the blob.
 * @throws SkeinError with containerd's text.
 */
export async function writeBlob(
  containerd: Containerd,
  lease: Lease,
  blob: { digest?: string; size?: number; labels?: Record<string, string> },
  source: AsyncIterable<Uint8Array>,
  signal?: AbortSignal,
): Promise<{ digest: string; size: number; head: Uint8Array }> {
  const common = { ref: `skein-${randomUUID()}`, expected: blob.digest ?? '', total: BigInt(blob.size ?? 0) };
  const labels = blob.labels ?? {};
  let digest = common.expected;
  let size = 0;
  let head = Buffer.alloc(0);
  const seen = (chunk: Uint8Array): void => {
    size += chunk.length;
    if (head.length < headBytes) head = Buffer.concat([head, chunk.subarray(0, headBytes - head.length)]);
  };
  let exists = false;
  try {
    // A slow source may take hours. Registries limit how long they are silent (`Transport`).
    const options = { ...lease.options, ...noTimeout, ...(signal && { signal }) };
    for await (const answer of containerd.content.write(requests(common, source, labels, seen), options))
      if (answer.action !== WriteAction.WRITE) digest ||= answer.digest;
  } catch (error) {
    exists = isAlreadyExists(error);
    if (!exists) {
      await abortWrite(containerd, common.ref);
      throw fromContainerd(error);
    }
  }
  if (!digest) throw new SkeinError('Internal', 'containerd has not told the digest of a blob');
  if (exists) await keepExisting(containerd, lease, digest, labels);
  return { digest, size: exists && blob.size !== undefined ? blob.size : size, head };
}

/**
 * Removes a partly written blob. containerd may still have the file open for the interrupted stream, which makes the removal
 * fail, so it is retried. If it keeps failing, the blob is collected with the lease.
 */
async function abortWrite(containerd: Containerd, ref: string): Promise<void> {
  for (let attempt = 1; attempt <= abortAttempts; attempt++) {
    const done = await unlessNotFound(containerd.content.abort({ ref })).then(
      () => true,
      (error: unknown) => !hasCode(error, Code.Unknown),
    );
    if (done) return;
    await sleep(retryMs.immediate);
  }
}

/** Adds an existing blob to the lease and sets its labels. */
async function keepExisting(
  containerd: Containerd,
  lease: Lease,
  digest: string,
  labels: Record<string, string>,
): Promise<void> {
  await containerd.leases.addResource({ id: lease.id, resource: { id: digest, type: 'content' } });
  await relabel(containerd, digest, labels);
}

/** Adds labels to a blob. */
export async function relabel(containerd: Containerd, digest: string, labels: Record<string, string>): Promise<void> {
  const paths = Object.keys(labels).map((name) => `labels.${name}`);
  if (paths.length > 0) await containerd.content.update({ info: { digest, labels }, updateMask: { paths } });
}

/** Writes a document from memory. */
export async function writeDocument(
  containerd: Containerd,
  lease: Lease,
  digest: string,
  bytes: Uint8Array,
  labels: Record<string, string>,
): Promise<void> {
  async function* once(): AsyncGenerator<Uint8Array> {
    yield bytes;
  }
  await writeBlob(containerd, lease, { digest, size: bytes.length, labels }, once());
}

/** Adds a layer chain to the lease, which prevents its removal. @returns whether it is unpacked already. */
export async function keepSnapshot(containerd: Containerd, lease: Lease, chainId: string): Promise<boolean> {
  await containerd.leases.addResource({ id: lease.id, resource: { id: chainId, type: `snapshots/${snapshotter}` } });
  return (await unlessNotFound(containerd.snapshots.stat({ snapshotter, key: chainId }))) !== undefined;
}

/**
 * Unpacks a layer from the content store on top of its parent chain.
 * @throws SkeinError if the contents do not match the diff ID.
 */
export async function unpackLayer(
  containerd: Containerd,
  lease: Lease,
  layer: { blob: Pick<Descriptor, 'mediaType' | 'digest' | 'size'>; diffId: string; chainId: string; parent: string },
  signal?: AbortSignal,
): Promise<void> {
  const { blob, chainId, parent } = layer;
  const key = `unpack-${randomUUID()} ${chainId}`;
  try {
    const { mounts } = await containerd.snapshots.prepare({ snapshotter, key, parent }, lease.options);
    const { applied } = await containerd.diff.apply(
      { diff: { mediaType: blob.mediaType, digest: blob.digest, size: BigInt(blob.size) }, mounts },
      { timeoutMs: applyTimeoutMs, ...(signal && { signal }) },
    );
    if (applied?.digest !== layer.diffId) {
      throw invalid(`wrong diff id calculated on extraction "${applied?.digest}"`);
    }
    await containerd.snapshots.commit({ snapshotter, name: chainId, key }, lease.options);
  } catch (error) {
    await containerd.snapshots.remove({ snapshotter, key }).catch((cause: unknown) => {
      if (!isNotFound(cause)) throw cause;
    });
    if (!isAlreadyExists(error)) throw fromContainerd(error);
  }
}
