import { CommandError } from '../../base/command-error.ts';
/** Exit code for an invalid command line, and for an `exec` that the daemon rejects (docker/cli: StatusError). */
export const usageExitCode = 125;

/** An unknown flag, or one with a missing or invalid value. The usage line follows its message. */
export class FlagError extends CommandError {
  override readonly name = 'FlagError';

  constructor(message: string, options?: ErrorOptions) {
    super(message, usageExitCode, options);
  }
}

/**
 * Ends the command with an exit code but no message, as the process in the container has already reported the problem.
 */
export class SilentExit extends CommandError {
  override readonly name = 'SilentExit';

  constructor(exitCode: number) {
    super('', exitCode);
  }
}
