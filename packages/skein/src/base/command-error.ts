/**
 * An error that ends the command. Its message is printed to standard error as it is; `exitCode` is the program's exit
 * code.
 */
export class CommandError extends Error {
  override readonly name: string = 'CommandError';
  readonly exitCode: number;

  constructor(message: string, exitCode = 1, options?: ErrorOptions) {
    super(message, options);
    this.exitCode = exitCode;
  }
}

/** Runs `work`, and puts `prefix` before its errors. */
export function prefixErrors<Result>(prefix: string, work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    throw new CommandError(prefix + error.message, 1, { cause: error });
  }
}
