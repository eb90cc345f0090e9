/** Errors for stored files that cannot be used. */
import { SkeinError } from '../common/index.ts';

export interface Damage {
  readonly path: string;
  /** Continues a sentence that begins with the path: `is missing`. */
  readonly problem: string;
  /** The way on for a user without a backup. */
  readonly remedy: string;
}

/** One or more stored files are damaged or missing. The message names each one with its remedy. */
export class DamagedState extends SkeinError {
  override readonly name = 'DamagedState';
  readonly damages: readonly Damage[];

  constructor(damages: readonly Damage[], options?: ErrorOptions) {
    super('Internal', damages.map(describe).join('\n'), options);
    this.damages = damages;
  }
}

const describe = ({ path, problem, remedy }: Damage): string =>
  `${path} ${problem}. Restore it from a backup, or ${remedy}.`;
