/** Errors for stored files that cannot be used. */
import { SkeinError } from '../index.ts';

/** Ends the name of a damaged file that the daemon has replaced by itself. */
export const damagedSuffix = '.damaged';

export interface Damage {
  readonly path: string;
  /** Continues a sentence that begins with the path: `is missing`. */
  readonly problem: string;
  readonly reason?: string | undefined;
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

const describe = ({ path, problem, reason, remedy }: Damage): string =>
  `${path} ${problem}: restore it from a backup, or ${remedy}.${reason ? ` Cause: ${reason}.` : ''}`;
