/** The init process for `--init`. It runs the container's command, forwards signals and reaps orphans. */
import { findProgram } from '../../../base/host/find-program.ts';

/** Its path inside containers (moby daemon/config: DefaultInitBinary at /sbin/docker-init). */
export const initPath = '/sbin/docker-init';
/** Names of statically linked binaries, which run in any image. */
const names = ['docker-init', 'tini-static'];
/** Where packages install them. The daemon's search path may be short. */
const directories = ['/usr/local/libexec/docker', '/usr/libexec/docker', '/usr/local/bin', '/usr/bin'];

/** @returns the host's init binary, undefined if none is installed. */
export function findInit(path = process.env.PATH ?? ''): string | undefined {
  return [...path.split(':'), ...directories]
    .flatMap((directory) => names.map((name) => findProgram(name, directory)))
    .find((file) => file !== undefined);
}
