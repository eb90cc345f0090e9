import { existsSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { fromBinary, toBinary } from '@bufbuild/protobuf';
import { type Logger, SkeinError } from '../../base/index.ts';
import { DamagedState, damagedSuffix, databaseFiles, readDatabase, renameDurably } from '../../base/state/index.ts';
import { type Task, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { type TaskStatus, TaskStatusSchema } from '../../base/swarmkit/gen/types_pb.js';

const schema = `
  CREATE TABLE IF NOT EXISTS task (
    id       TEXT PRIMARY KEY,
    -- swarmkit's Task as the manager sent it
    task     BLOB NOT NULL,
    -- TaskStatus as this host knows it
    status   BLOB NOT NULL,
    -- 0: no longer ours; its remains wait for removal
    assigned INTEGER NOT NULL
  ) STRICT, WITHOUT ROWID`;

/** A stored task, with its status on this host. */
export interface RememberedTask {
  readonly task: Task;
  readonly assigned: boolean;
}

/** Stores the agent's tasks and their progress across restarts. Every write is on disk when it returns. */
export class TaskDatabase implements Disposable {
  readonly #database: DatabaseSync;

  /** @param path the file; created if missing. @throws SkeinError Internal if it is not a task database. */
  constructor(path: string) {
    try {
      this.#database = new DatabaseSync(path);
      this.#database.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;');
      this.#database.exec(schema);
    } catch (error) {
      throw new SkeinError('Internal', `cannot open the task database ${path}`, { cause: error });
    }
  }

  tasks(): RememberedTask[] {
    return tasksIn(this.#database);
  }

  /** Stores an assigned task. A known one keeps its status. */
  putTask(task: Task, status: TaskStatus): void {
    this.#database
      .prepare(
        `INSERT INTO task (id, task, status, assigned) VALUES (?, ?, ?, 1)
         ON CONFLICT (id) DO UPDATE SET task = excluded.task, assigned = 1`,
      )
      .run(task.id, toBinary(TaskSchema, task), toBinary(TaskStatusSchema, status));
  }

  putStatus(taskId: string, status: TaskStatus): void {
    this.#database.prepare('UPDATE task SET status = ? WHERE id = ?').run(toBinary(TaskStatusSchema, status), taskId);
  }

  /** Marks a task for removal from this host. */
  unassign(taskId: string): void {
    this.#database.prepare('UPDATE task SET assigned = 0 WHERE id = ?').run(taskId);
  }

  /** Deletes a task that was removed from this host. */
  delete(taskId: string): void {
    this.#database.prepare('DELETE FROM task WHERE id = ?').run(taskId);
  }

  [Symbol.dispose](): void {
    this.#database.close();
  }
}

function tasksIn(database: DatabaseSync): RememberedTask[] {
  return database
    .prepare('SELECT task, status, assigned FROM task ORDER BY id')
    .all()
    .map(({ task, status, assigned }) => {
      const decoded = fromBinary(TaskSchema, task as Uint8Array);
      decoded.status = fromBinary(TaskStatusSchema, status as Uint8Array);
      return { task: decoded, assigned: assigned === 1 };
    });
}

/** Replaces a damaged database with an empty one. The manager sends the tasks again, and they find their containers. */
export function openTaskDatabase(path: string, logger: Logger): TaskDatabase {
  try {
    readDatabase(path, tasksIn, 'remove it');
  } catch (error) {
    if (!(error instanceof DamagedState)) throw error;
    const details = { path, reason: error.damages[0]?.reason, keptAs: path + damagedSuffix };
    logger.warn(details, 'replacing a damaged file');
    for (const file of databaseFiles(path).filter(existsSync)) renameDurably(file, file + damagedSuffix);
  }
  return new TaskDatabase(path);
}
