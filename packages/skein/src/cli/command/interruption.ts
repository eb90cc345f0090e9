import { convertProcessSignalToExitCode } from 'node:util';

export type InterruptingSignal = 'SIGINT' | 'SIGTERM';

/** Why a command is aborted: this process received a signal. */
export class Interruption extends Error {
  override readonly name = 'Interruption';
  readonly signal: InterruptingSignal;

  constructor(signal: InterruptingSignal) {
    super(`interrupted by ${signal}`);
    this.signal = signal;
  }
}

/** @returns the signal that aborted the command, by default that of Ctrl-C. */
export function signalOf({ reason }: AbortSignal): InterruptingSignal {
  return reason instanceof Interruption ? reason.signal : 'SIGINT';
}

/** @returns the exit code of a process that the signal ended, as a shell reports it. */
export function interruptedExitCode(aborted: AbortSignal): number {
  return convertProcessSignalToExitCode(signalOf(aborted));
}
