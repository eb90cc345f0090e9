/**
 * successors: makes sure that a task's successor can start before the task stops (docs/adr/0033-image-first.md). It
 * forecasts the successor's node, and orders the image there. It writes nothing to the store.
 */
export { successorOf } from './forecast.ts';
export { Spares } from './spares.ts';
export { type Readiness, Successors } from './successors.ts';
