/** logbroker: transfers task logs from the nodes to readers of `service logs`. Stores nothing. */
export { LogBroker } from './broker.ts';
