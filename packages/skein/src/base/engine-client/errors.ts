import { CommandError } from '../command-error.ts';

/** An error reported by the daemon. */
export class EngineError extends CommandError {
  override readonly name = 'EngineError';
  readonly status: number;
  /** The message without the prefix `Error response from daemon: `. */
  readonly reason: string;

  constructor(status: number, reason: string) {
    super(`Error response from daemon: ${reason}`);
    this.status = status;
    this.reason = reason;
  }
}
