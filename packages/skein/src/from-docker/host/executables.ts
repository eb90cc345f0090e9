import { spawnSync } from 'node:child_process';
import { errorText, SkeinError } from '../../base/index.ts';

const timeoutMs = 120_000;
const maximumOutput = 256 * 1024 * 1024;

/** @returns the program's output; undefined if it is not installed. @throws SkeinError Internal if it fails. */
export function runIfInstalled(program: string, words: readonly string[], input = ''): string | undefined {
  const options = { input, encoding: 'utf8', timeout: timeoutMs, maxBuffer: maximumOutput } as const;
  const { status, stdout, stderr, error } = spawnSync(program, words, options);
  if ((error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT') return undefined;
  if (status === 0) return stdout;
  throw new SkeinError('Internal', `${[program, ...words].join(' ')}: ${stderr.trim() || errorText(error ?? status)}`);
}

/** @throws SkeinError Internal if the program is missing or fails. */
export function runProgram(program: string, words: readonly string[], input = ''): string {
  const output = runIfInstalled(program, words, input);
  if (output === undefined) throw new SkeinError('Internal', `${program} is not in PATH`);
  return output;
}
