/** sessions: the manager's side of the nodes' sessions. It reads and writes only nodes and tasks in the store. */
export { Dispatcher, type DispatcherOptions } from './dispatcher.ts';
