/** The process's standard output, whose failures must not look like success. */
import { fstatSync, writeFileSync } from 'node:fs';
import { Writable } from 'node:stream';
import { convertProcessSignalToExitCode } from 'node:util';
import { program } from './program.ts';

/** Commands that only print, and for long. Their readers may leave when they have enough: `skein logs web | head`. */
const printing = new Set(['capture', 'events', 'flows', 'inspect', 'logs', 'stats', 'top']);

/** @returns the stream, which ends the process if it fails. @param command returns the name of the running command. */
export function standardOutput(command: () => string): Writable {
  const out = fstatSync(1).isFile() ? wholeWrites() : process.stdout;
  return out.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') {
      process.stderr.write(`${program}: cannot write to standard output: ${error.message}\n`);
      process.exit(1);
    }
    // A command that has printed its result is about to set its exit code. Any other is cut short, as by SIGPIPE.
    const cutShort = printing.has(command()) ? 0 : convertProcessSignalToExitCode('SIGPIPE');
    setImmediate(() => process.exit(process.exitCode ?? cutShort));
  });
}

/** Node's own stream drops the rest of a chunk that a full disk took only in part. */
function wholeWrites(): Writable {
  return new Writable({
    write(chunk: Buffer, _encoding, done) {
      try {
        writeFileSync(1, chunk);
        done();
      } catch (error) {
        done(error as Error);
      }
    },
  });
}
