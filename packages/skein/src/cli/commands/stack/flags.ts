/** The flags with which `stack deploy` and `stack config` choose their files. */
import type { Flags } from '../../command/flags.ts';

export const fileFlags = `
  --compose                   Read the files as "docker compose" does: with .env, build, depends_on, devices and more
  -c, --compose-file strings  Path to a Compose file, or "-" to read from stdin
  --env-file list             Read the variables of the Compose files from this file instead of .env
  --profile strings           Include the services of this profile
`;

export interface LoadOptions {
  /** Turns on everything that would change a stack which `docker stack deploy` accepts. */
  readonly compose?: boolean;
  readonly envFiles?: readonly string[];
  readonly profiles?: readonly string[];
  /** Takes precedence over the project's `name`. */
  readonly stack?: string | undefined;
  readonly skipInterpolation?: boolean;
}

export function loadOptions(flags: Flags): LoadOptions {
  return { compose: flags.on('compose'), envFiles: flags.list('env-file'), profiles: flags.list('profile') };
}
