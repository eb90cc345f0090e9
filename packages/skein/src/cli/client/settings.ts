/** The user's files in Docker's configuration directory, which `docker` and `skein` share. */

import { chownSync, existsSync, mkdirSync, realpathSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { CommandError } from '../../base/command-error.ts';
import { inputLimits, readLimited } from '../../base/input/limited.ts';
import { asObject, type JsonObject, parseJson } from '../../base/text/json.ts';
import { decodeText } from '../../base/text/text-file.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export function settingsPath(environment: Environment, ...names: string[]): string {
  return join(environment.DOCKER_CONFIG || join(environment.HOME || homedir(), '.docker'), ...names);
}

/** @throws CommandError */
export function readUserFile(path: string, limit = inputLimits.settings): Buffer {
  try {
    return readLimited(path, limit);
  } catch (error) {
    throw new CommandError(`cannot read ${path}: ${(error as Error).message}`, 1, { cause: error });
  }
}

/** @returns an empty object if the file is missing or empty. @throws CommandError */
export function readSettings(path: string): JsonObject {
  try {
    return asObject(parseJson(decodeText(readLimited(path, inputLimits.settings)).trim() || '{}'));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return {};
    const problem = error instanceof SyntaxError ? `${path} is not valid JSON` : `cannot read ${path}`;
    throw new CommandError(`${problem}: ${(error as Error).message}`, 1, { cause: error });
  }
}

/** Replaces a file in one step. Only its owner can read it, as it may hold passwords or keys. @throws CommandError */
export function writeUserFile(path: string, content: string | Buffer): void {
  const old = existsSync(path) ? statSync(path) : undefined;
  const target = old ? realpathSync(path) : path;
  const temporary = `${target}.${process.pid}.tmp`;
  try {
    mkdirSync(dirname(target), { recursive: true, mode: 0o700 });
    writeFileSync(temporary, content, { mode: 0o600, flush: true });
    // Under sudo, the file must stay the user's.
    if (old && process.getuid?.() === 0) chownSync(temporary, old.uid, old.gid);
    renameSync(temporary, target);
  } catch (error) {
    if (existsSync(temporary)) rmSync(temporary);
    throw new CommandError(`cannot write ${path}: ${(error as Error).message}`, 1, { cause: error });
  }
}

export function writeSettings(path: string, settings: JsonObject): void {
  writeUserFile(path, `${JSON.stringify(settings, undefined, '\t')}\n`);
}
