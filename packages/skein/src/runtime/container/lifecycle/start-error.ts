/** Maps errors of the OCI runtime to Docker's exit codes and error codes. */
import { SkeinError } from '../../../base/index.ts';

/** Exit codes of a shell for a command that cannot be executed (POSIX 2.8.2). */
const notExecutable = 126;
const notFound = 127;
/** Any other start failure (moby daemon/errors.go). */
export const otherFailure = 128;

const notFoundTexts = [
  'executable file not found',
  'no such file or directory',
  'system cannot find the file specified',
];
const notExecutableTexts = ['permission denied', 'is a directory', 'not a directory', 'exec format error'];

/** @returns the exit code for a process that failed to start, based on the runtime's message. */
export function startExitCode(text: string): number {
  const has = (needles: readonly string[]): boolean => needles.some((needle) => text.includes(needle));
  if (has(notFoundTexts)) return notFound;
  return has(notExecutableTexts) ? notExecutable : otherFailure;
}

/** @returns the error for the user and the record (moby daemon/errors.go: translateContainerdStartErr). */
export function startFailure(error: SkeinError): { exitCode: number; error: SkeinError } {
  const exitCode = startExitCode(error.message);
  const isRuntime = error.message.includes('OCI runtime');
  const code = exitCode !== otherFailure && isRuntime ? 'InvalidArgument' : error.code;
  return { exitCode, error: code === error.code ? error : new SkeinError(code, error.message, { cause: error }) };
}
