import type { Limits } from '../../base/template/index.ts';

const mebi = 1024 * 1024;
/** Managers and nodes expand templates of every user, so these must stay small, each and together. */
const each = { steps: 10_000, length: mebi } as const;
const together = { steps: 200_000, results: 64 * mebi } as const;

/** The budget of all templates of one task. docs/reference/limits.md states the numbers. */
export class TemplateBudget {
  readonly limits: Limits;
  readonly #longestOutput: number;
  #steps = 0;
  #results = 0;
  #output = 0;

  private constructor(longestOutput: number) {
    this.#longestOutput = longestOutput;
    this.limits = { ...each, count: (steps, size) => this.#count(steps, size) };
  }

  /** For environment, hostname and mounts. By default, Linux starts no process with a larger environment. */
  static forSpec = (): TemplateBudget => new TemplateBudget(2 * mebi);

  /** For secrets and configs. */
  static forFiles = (): TemplateBudget => new TemplateBudget(32 * mebi);

  /** @returns the text. @throws Error if the outputs are too long together. */
  output(text: string): string {
    this.#output += text.length;
    if (this.#output > this.#longestOutput) throw exceeded(`produce more than ${this.#longestOutput} characters`);
    return text;
  }

  #count(steps: number, size: number): void {
    this.#steps += steps;
    this.#results += size;
    if (this.#steps > together.steps) throw exceeded(`take more than ${together.steps} steps`);
    if (this.#results > together.results) throw exceeded(`compute more than ${together.results} characters`);
  }
}

const exceeded = (what: string): Error =>
  new Error(`the templates of this service together ${what}: use fewer or smaller ones`);
