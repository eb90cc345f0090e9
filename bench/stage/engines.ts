/** The program behind each contestant that is an engine. */
import { skeinBinary } from '../../e2e/support/cluster.ts';
import type { Engine } from '../../e2e/support/engines.ts';
import type { Contestant } from '../contestants.ts';
import { enginePath } from './versions.ts';

export type EngineContestant = Exclude<Contestant, 'nomad' | 'bare' | 'bare-stateful'>;

/** How the contestant `skein-variant` differs from Skein. */
export interface Variant {
  /** Flags of `skein daemon`. */
  readonly flags: string;
  /** The `skein` of another checkout. */
  readonly command: string | undefined;
}

export interface Program {
  readonly engine: Engine;
  /** The command `skein` of the lab. */
  readonly skein: readonly string[];
}

export function programOf(contestant: EngineContestant, variant: Variant): Program {
  switch (contestant) {
    case 'dockerd':
      return { engine: 'dockerd', skein: [skeinBinary] };
    case 'skein':
      return skeind(skeinBinary);
    case 'skein-uncached':
      return skeind(skeinBinary, '--flow-cache=false');
    case 'skein-variant':
      return skeind(variant.command ?? skeinBinary, variant.flags);
  }
}

/** The lab adds further flags after `daemon`. */
function skeind(command: string, flags = ''): Program {
  const withFlags = ['sh', '-c', `command="$1"; shift; exec "$0" "$command" ${flags} "$@"`, command];
  return { engine: 'skeind', skein: ['env', `PATH=${enginePath}`, ...(flags === '' ? [command] : withFlags)] };
}
