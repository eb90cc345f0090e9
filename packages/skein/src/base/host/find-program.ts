import { accessSync, constants, existsSync } from 'node:fs';
import { join } from 'node:path';
import { ignoring } from '../errors.ts';

const isExecutable = (file: string): boolean =>
  existsSync(file) && ignoring(['EACCES', 'ENOENT'], () => accessSync(file, constants.X_OK) === undefined) === true;

/** @returns the file that a shell would run for this name. */
export const findProgram = (name: string, path = process.env.PATH ?? ''): string | undefined =>
  path
    .split(':')
    .filter((directory) => directory !== '')
    .map((directory) => join(directory, name))
    .find(isExecutable);
