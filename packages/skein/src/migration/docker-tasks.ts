/**
 * Writes the task database of dockerd's agent, a bbolt file with the buckets `v1/tasks/ID` (swarmkit agent/storage.go). If such a
 * bucket has a status, the agent takes it instead of the manager's. So it starts a task that the manager believes to be running.
 * The buckets have no task, because the agent would start a stored one before it has the secrets.
 */
import { join } from 'node:path';
import { create, toBinary } from '@bufbuild/protobuf';
import { makeDirectoryDurably, writeDurablySync } from '../state/index.ts';
import { TaskState, TaskStatusSchema } from '../swarm/gen/types_pb.js';

/** Sizes and numbers of bbolt's page.go and db.go. */
const pageBytes = 4096;
const headerBytes = 16;
const elementBytes = 16;
const kinds = { leaf: 0x02, meta: 0x04, freelist: 0x10 } as const;
const magic = 0xed0cdaed;
const formatVersion = 2;
/** Pages 0 and 1 are the two copies of the file's description. */
const pages = { freelist: 2, root: 3, v1: 4, tasks: 5 } as const;

interface Entry {
  readonly key: string;
  readonly value: Uint8Array;
  readonly isBucket: boolean;
}

/** @param swarmDirectory dockerd's. It must not run in this swarm. */
export function writeDockerTasks(swarmDirectory: string, taskIds: readonly string[]): void {
  makeDirectoryDurably(join(swarmDirectory, 'worker'));
  writeDurablySync(join(swarmDirectory, 'worker/tasks.db'), taskDatabase(taskIds));
}

function taskDatabase(taskIds: readonly string[]): Buffer {
  const status = toBinary(TaskStatusSchema, create(TaskStatusSchema, { state: TaskState.ASSIGNED }));
  // A bucket with the root 0 has its page inline.
  const inline = leaf([{ key: 'status', value: status, isBucket: false }]);
  const tasks = [...new Set(taskIds)].sort().map((id) => bucket(id, 0, inline));
  const last = placed(pages.tasks, leaf(tasks));
  const pageCount = pages.tasks + last.length / pageBytes;
  return Buffer.concat([
    placed(0, meta(0, pageCount)),
    placed(1, meta(1, pageCount)),
    placed(pages.freelist, header(kinds.freelist, 0)),
    placed(pages.root, leaf([bucket('v1', pages.v1)])),
    placed(pages.v1, leaf([bucket('tasks', pages.tasks)])),
    last,
  ]);
}

function bucket(key: string, root: number, inline: Uint8Array = new Uint8Array()): Entry {
  const start = Buffer.alloc(16);
  start.writeUInt32LE(root);
  return { key, value: Buffer.concat([start, inline]), isBucket: true };
}

function header(kind: number, count: number): Buffer {
  const bytes = Buffer.alloc(headerBytes);
  bytes.writeUInt16LE(kind, 8);
  bytes.writeUInt16LE(count, 10);
  return bytes;
}

/** @param entries sorted by key. */
function leaf(entries: readonly Entry[]): Buffer {
  const elements = Buffer.alloc(entries.length * elementBytes);
  let position = elements.length;
  for (const [index, { key, value, isBucket }] of entries.entries()) {
    const at = index * elementBytes;
    const fields = [isBucket ? 1 : 0, position - at, Buffer.byteLength(key), value.length];
    for (const [number, field] of fields.entries()) elements.writeUInt32LE(field, at + 4 * number);
    position += Buffer.byteLength(key) + value.length;
  }
  const data = entries.flatMap(({ key, value }) => [Buffer.from(key), value]);
  return Buffer.concat([header(kinds.leaf, entries.length), elements, ...data]);
}

function meta(transaction: number, pageCount: number): Buffer {
  const body = Buffer.alloc(64);
  const fields = { 0: magic, 4: formatVersion, 8: pageBytes, 16: pages.root, 32: pages.freelist, 40: pageCount };
  for (const [at, value] of Object.entries({ ...fields, 48: transaction })) body.writeUInt32LE(value, Number(at));
  body.writeBigUInt64LE(fnv1a(body.subarray(0, 56)), 56);
  return Buffer.concat([header(kinds.meta, 0), body]);
}

/** Gives a page its number, and as many further pages as its content needs. */
function placed(id: number, content: Buffer): Buffer {
  const count = Math.ceil(content.length / pageBytes);
  const bytes = Buffer.concat([content], count * pageBytes);
  bytes.writeUInt32LE(id);
  bytes.writeUInt32LE(count - 1, 12);
  return bytes;
}

const fnv1a = (bytes: Uint8Array): bigint =>
  bytes.reduce((hash, byte) => BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n), 0xcbf29ce484222325n);
