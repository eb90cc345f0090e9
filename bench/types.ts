/** The interface between the benchmark and its sections. */
import type { Contestant } from './contestants.ts';
import type { Options } from './options.ts';
import type { Probe } from './probe.ts';
import type { Stage } from './stage/stage.ts';

/** One row of the table. */
export interface Measure {
  readonly title: string;
  readonly unit: string;
  readonly better: 'higher' | 'lower';
}

/** A part of the benchmark that can be selected by name. */
export interface Section {
  readonly name: string;
  readonly title: string;
  readonly measures: Readonly<Record<string, Measure>>;
  /** No new round begins after this many seconds. The first round always runs. */
  readonly budgetSeconds: number;
  run(bench: Bench): Promise<void>;
}

/** The services that a section can use. */
export interface Bench {
  readonly options: Options;
  readonly stage: Stage;
  readonly probe: Probe;
  /** Stores one value of a measure. Tables show the median. */
  record(measure: string, contestant: Contestant, value: number): void;
  /** Runs one step. If it fails, the results contain the error, and the section continues. */
  attempt(what: string, action: () => Promise<void> | void): Promise<boolean>;
  /** Numbers of the rounds, from 1, limited by the options and by the section's time. */
  rounds(most?: number): Iterable<number>;
  say(text: string): void;
}
