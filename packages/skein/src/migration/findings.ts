/** Results of the checks. */
import { errorText, SkeinError } from '../common/index.ts';

export interface Finding {
  /** Whether the move must not begin. */
  readonly blocks: boolean;
  /** Names the object, and for a refusal the remedy. */
  readonly text: string;
}

/** Stops the command before any change. The text ends with the remedy. */
export const refusal = (text: string): Finding => ({ blocks: true, text });
export const difference = (text: string): Finding => ({ blocks: false, text });

/** Runs one of Skein's own checks, and turns its error into a refusal. */
export function refusalsOf(subject: string, check: () => void): Finding[] {
  try {
    check();
    return [];
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    return [refusal(`${subject}: ${errorText(error).replace(/^rpc error: code = \w+ desc = /, '')}`)];
  }
}
