/** Programs that Debian lacks. `scripts/setup.sh` installs them from conda-forge if the machine has micromamba. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

/** @returns `skip` with a reason only if the setup has no way to install the program. Otherwise, its absence is a failure. */
export function condaProgram(name: string): { path: string; skip: string | false } {
  const path = resolve(import.meta.dirname, `../../node_modules/.cache/conda/${name}/bin/${name}`);
  const isAvailable = existsSync(path) || spawnSync('sh', ['-c', 'command -v micromamba']).status === 0;
  return { path, skip: !isAvailable && `${name} is missing: install micromamba, or put the program at ${path}` };
}
