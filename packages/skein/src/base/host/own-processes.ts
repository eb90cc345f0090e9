/** Starts and recognises Skein's own processes. Every release runs as `node OPTIONS …/dist/main.js ARGUMENTS`. */
import { basename } from 'node:path';
import { commandLineOf, processFile } from './processes.ts';

const entryPoint = /\/(dist\/main\.js|skein\/src\/main\.ts)$/;

/** @returns the arguments with which Node runs a command of this build. */
export const ownCommand = (...words: string[]): string[] => [...process.execArgv, process.argv[1] ?? '', ...words];

/** @returns the words after `skein`; undefined if the command line is another program's. */
export function skeinArguments(commandLine: readonly string[]): string[] | undefined {
  const at = commandLine.findIndex((word) => entryPoint.test(word));
  return at > 0 && basename(commandLine[0] ?? '').startsWith('node') ? commandLine.slice(at + 1) : undefined;
}

/** /proc also answers for the ID of a thread, which does not count. */
export const isSkeinDaemon = (pid: number): boolean =>
  skeinArguments(commandLineOf(pid))?.includes('daemon') === true &&
  processFile(pid, 'status').includes(`\nTgid:\t${pid}\n`);
