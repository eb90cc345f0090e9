/** Finds the plugins of Docker's client that `scripts/setup.sh --test` provides. */
import { existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { condaProgram } from './conda.ts';

const cache = resolve(import.meta.dirname, '../../node_modules/.cache');
const plugins = '/usr/libexec/docker/cli-plugins';

/** @param roots where Debian's package is unpacked. @throws Error if the plugin is not installed. */
function directoryOf(plugin: string, roots: readonly string[]): string {
  const found = roots.map((root) => join(root, plugins, plugin)).find((path) => existsSync(path));
  if (found === undefined) throw new Error(`${plugin} is missing: run sh scripts/setup.sh --test`);
  return dirname(found);
}

/** @returns the directory of the program `docker-compose`, version 2. */
export const composeDirectory = (): string => directoryOf('docker-compose', ['/', join(cache, 'docker-compose')]);

/** @returns the directory of the program `docker-buildx`. */
export const buildxDirectory = (): string => directoryOf('docker-buildx', [join(cache, 'docker-buildx'), '/']);

/** Version 5, for long tests. */
export const currentCompose = condaProgram('docker-compose');
