/**
 * replacement: gets a slot from one task to the next, whatever the cause (docs/adr/0037-replacement.md). It has the
 * successor's image fetched, creates it, stops the old task at the right moment, and stores what `placement` decides.
 */
export { Spares } from './spares.ts';
export { Successors } from './successors.ts';
