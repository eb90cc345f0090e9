/**
 * trace: finds the hop at which packets between two containers are lost.
 *
 * A trace runs on the node of the source. It sends probes that no program notices, and ends there if all tasks answer.
 * For each task that does not, both hosts watch while the probe is repeated, and read the tables on its way. `verdict.ts`
 * draws the conclusion; it is a pure function.
 */

export type { TraceReport } from '../model/trace.ts';
export { readCatalog } from './catalog.ts';
export type { ReadRecords } from './directory.ts';
export { Experimenter } from './experiments.ts';
export type { TracedNode } from './host.ts';
export { Tracer } from './tracer.ts';
