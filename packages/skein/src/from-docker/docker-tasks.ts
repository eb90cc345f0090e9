/**
 * Reads and writes the task database of dockerd's agent, a bbolt file with the buckets `v1/tasks/ID` (swarmkit agent/storage.go). If such a
 * bucket has a status, the agent takes it instead of the manager's. So it starts a task that the manager believes to be running.
 * Written buckets have no task, because the agent would start a stored one before it has the secrets.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { durationMs } from '@bufbuild/protobuf/wkt';
import { errorText, SkeinError } from '../base/index.ts';
import { makeDirectoryDurably, writeDurablySync } from '../base/state/index.ts';
import { TaskSchema } from '../base/swarmkit/gen/objects_pb.js';
import { TaskState, TaskStatusSchema } from '../base/swarmkit/gen/types_pb.js';
import { type Bucket, elementBytes, fnv1a, headerBytes, kinds, magic, readBolt } from './host/bolt.ts';

const pageBytes = 4096;
const formatVersion = 2;
/** Pages 0 and 1 are the two copies of the file's description. */
const pages = { freelist: 2, root: 3, v1: 4, tasks: 5 } as const;
const readAttempts = 5;

interface Entry {
  readonly key: string;
  readonly value: Uint8Array;
  readonly isBucket: boolean;
}

/**
 * A worker's API does not show them. dockerd must run, because it forgets its tasks when it stops.
 * @returns the grace periods in milliseconds, by ID of the tasks that have one. @throws SkeinError FailedPrecondition
 */
export function readGracePeriods(swarmDirectory: string): Map<string, number> {
  const path = join(swarmDirectory, 'worker/tasks.db');
  // A file that dockerd changes meanwhile can look damaged. The same bytes twice show that it did not.
  for (let attempt = 1; ; attempt++) {
    try {
      const file = readFileSync(path);
      if (file.equals(readFileSync(path))) return gracePeriodsIn(readBolt(file));
      if (attempt === readAttempts) throw new Error('it changes all the time');
    } catch (cause) {
      const text = `cannot read the grace periods of the tasks in ${path}: ${errorText(cause)}. Restart dockerd`;
      throw new SkeinError('FailedPrecondition', text, { cause });
    }
  }
}

function gracePeriodsIn(root: Bucket): Map<string, number> {
  const inner = (entry: Buffer | Bucket | undefined): Bucket => (entry instanceof Map ? entry : new Map());
  const periods = new Map<string, number>();
  for (const [id, task] of inner(inner(root.get('v1')).get('tasks'))) {
    const data = inner(task).get('data');
    const runtime = Buffer.isBuffer(data) ? fromBinary(TaskSchema, data).spec?.runtime : undefined;
    if (runtime?.case === 'container' && runtime.value.stopGracePeriod)
      periods.set(id, durationMs(runtime.value.stopGracePeriod));
  }
  return periods;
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
