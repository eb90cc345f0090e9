/** Results of the checks. */
import { NetlinkError } from '@skein/netlink';
import { errorText, SkeinError } from '../base/index.ts';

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
    return [refusal(`${subject}: ${reasonOf(error)}`)];
  }
}

/** Like `refusalsOf`, for an object of this host. */
export async function objectRefusals(subject: string, check: () => Promise<void> | void): Promise<Finding[]> {
  try {
    await check();
    return [];
  } catch (error) {
    return [refusal(`${subject}: ${reasonOf(error).replace(/\.$/, '')}. Correct that, or remove it`)];
  }
}

/** An error from the kernel counts as a refusal, too. */
function reasonOf(error: unknown): string {
  if (!(error instanceof SkeinError || error instanceof NetlinkError)) throw error;
  return errorText(error).replace(/^rpc error: code = \w+ desc = /, '');
}
