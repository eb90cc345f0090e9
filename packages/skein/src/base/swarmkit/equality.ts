import { isDeepStrictEqual } from 'node:util';
import { equals } from '@bufbuild/protobuf';
import { type Task, TaskSchema } from './gen/objects_pb.js';

/** Whether two tasks differ at most in their status, version and record of a replacement (swarmkit api/equality: TasksEqualStable). */
export function equalButStatus(a: Task, b: Task): boolean {
  const [left, right] = [withoutStatus(a), withoutStatus(b)];
  // The first is much quicker, but tells a Buffer from a Uint8Array.
  return isDeepStrictEqual(left, right) || equals(TaskSchema, left, right);
}

const withoutStatus = (task: Task): Task => ({ ...task, status: undefined, meta: undefined, replacement: undefined });
