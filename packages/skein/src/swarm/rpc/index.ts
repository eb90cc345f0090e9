/** rpc: the questions that nodes ask each other, and the channels that they open, over the swarm's mutual TLS. */
export { announcementOf, hostnameIn } from './announcement.ts';
export { Channel } from './channel.ts';
export { type Orders, requireManager } from './managers-only.ts';
export * from './proxies.ts';
export { Queries } from './queries.ts';
export type * from './types.ts';
export * from './volumes.ts';
