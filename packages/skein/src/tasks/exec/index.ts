/**
 * exec: runs a manager's commands in tasks on any node (`skein service exec`).
 *
 * `choose.ts` finds the task, and `task-execs.ts` makes a process on another node look like a local exec to the API.
 * `server.ts` runs it on the task's node. A command lives as long as its channel, and nothing is stored.
 */
export { type ChosenTask, chooseTask, findTasks, type TaskSource } from './choose.ts';
export { serveExecs } from './server.ts';
export { TaskExecs } from './task-execs.ts';
