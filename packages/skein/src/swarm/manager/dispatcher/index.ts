/** dispatcher: the manager's side of the nodes' sessions. It reads and writes only nodes and tasks in the store. */
export { messages } from './constants.ts';
export { Dispatcher } from './dispatcher.ts';
export { isRestarting } from './node-status.ts';
