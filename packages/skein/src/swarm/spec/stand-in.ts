/** Decides whether a standalone container may have a mount, given the nodes on which services have its data. Pure. */
import { SkeinError } from '../../base/index.ts';

/**
 * The container's node has one of these under the mount's name:
 * - `missing`: nothing
 * - `empty`: an empty volume that an earlier container or Compose has created in passing
 * - `prepared`: an empty volume or directory that the user has created
 * - `unused`: a task's copy without files
 * - `used`: files
 */
export type LocalCopy = 'missing' | 'empty' | 'prepared' | 'unused' | 'used';

export type Holders = {
  /** The asking node has the data, or a part of it. */
  readonly isHere: boolean;
  /** The names of the other nodes that have. */
  readonly elsewhere: string[];
};

interface Facts {
  /** A volume's name, or a path. */
  readonly volume: string;
  readonly isReadOnly: boolean;
  readonly local: LocalCopy;
  /** Or why no manager has answered. */
  readonly holders: Holders | string;
}

/** @returns warnings, or the refusal. */
export function judgeMount({ volume, isReadOnly, local, holders }: Facts): string[] | SkeinError {
  const isPath = volume.startsWith('/');
  const what = `${isPath ? 'path' : 'volume'} ${volume}`;
  const isStandIn = local === 'missing' || local === 'empty';
  const create = isPath ? 'create the directory' : `run "docker volume create ${volume}"`;
  if (typeof holders === 'string') {
    const text = `no manager has said whether another node has the data of ${what} (${holders})`;
    if (isStandIn) return new SkeinError('Unavailable', `${text}: try again, or ${create} to get an empty one`);
    return local === 'used' ? [] : [text];
  }
  if (holders.isHere && isStandIn && !isPath)
    return new SkeinError(
      'Conflict',
      `${what} is missing on this node, although a service has its data here: mount its disk, or ${create} to get an empty one`,
    );
  if (holders.elsewhere.length === 0) return [];
  const nodes = holders.elsewhere.join(', ');
  if (holders.isHere && local !== 'missing')
    return [`${what} has different files on ${nodes}: the container sees only this node's`];
  const text = `a service has the data of ${what} on ${nodes}`;
  // An empty volume that is only read cannot be the target of a restore.
  if (local === 'used' || (local === 'prepared' && !isReadOnly)) return [`${text}, and the container does not see it`];
  const job =
    'run the container there, or as a job, which goes to the data ("docker service create --mode replicated-job")';
  const anew = local === 'unused' ? `remove this node's with "docker volume rm ${volume}", ${create}` : create;
  return new SkeinError(
    'Conflict',
    `${text}, and the container would get an empty one here: ${job}. For an empty one, ${anew}${isReadOnly ? ', and mount it writable' : ''}`,
  );
}
