/** Docker's errors about a node's membership (moby daemon/cluster/errors.go). */
import { SkeinError } from '../../base/index.ts';

export const alreadyInSwarm = () =>
  new SkeinError(
    'Unavailable',
    'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.',
  );

export const notInSwarm = () => new SkeinError('Unavailable', 'This node is not part of a swarm');

export const notManagerNoSwarm = () =>
  new SkeinError(
    'Unavailable',
    'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.',
  );

export const notManagerWorker = () =>
  new SkeinError(
    'Unavailable',
    "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.",
  );

/** @param reason why the manager could not start, such as a full disk; '' if it is starting. */
export const managerNotReady = (reason: string) =>
  new SkeinError(
    'Unavailable',
    `This node is not a swarm manager. Manager is being prepared or has trouble connecting to the cluster.${reason && ` The last attempt failed: ${reason}`}`,
  );

export const joinTimedOut = () =>
  new SkeinError(
    'DeadlineExceeded',
    'Timeout was reached before node joined. The attempt to join the swarm will continue in the background. Use the "docker info" command to see the current swarm status of your node.',
  );

/** Not in Docker, whose manager reaches itself without the network. */
export const managerUnreachable = (address: string, lastError: string) =>
  new SkeinError(
    'Unavailable',
    `this node cannot reach its own manager at ${address}: check the host's firewall rules for the loopback interface. No swarm was created${lastError && ` (${lastError})`}`,
  );

/** Docker only says "context deadline exceeded". */
export const noManagerAnswers = (managers: readonly string[], timeoutMs: number, cause: unknown) =>
  new SkeinError(
    'Unavailable',
    `no manager answered at ${managers.join(', ')} within ${timeoutMs / 1000} seconds: check the address and whether its port is open`,
    { cause },
  );

/**
 * Refuses to leave without `--force` (moby daemon/cluster/swarm.go: Leave).
 * @param managers all managers as this one sees them; undefined if it is not running.
 */
export function managerLeaves(managers: readonly { readonly reachable: boolean }[] | undefined): SkeinError {
  const reachable = managers?.filter((manager) => manager.reachable).length ?? 0;
  const all = managers?.length ?? 0;
  const parts = ['You are attempting to leave the swarm on a node that is participating as a manager.'];
  if (all === 1) {
    parts.push(
      'Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message.',
    );
    return new SkeinError('Unavailable', parts.join(' '));
  }
  if (managers === undefined) parts.push('Doing so may lose the consensus of your cluster.');
  else if (reachable - 2 <= all - reachable)
    parts.push(
      `Removing this node leaves ${reachable - 1} managers out of ${all}. Without a Raft quorum your swarm will be inaccessible.`,
    );
  parts.push(
    'The only way to restore a swarm that has lost consensus is to reinitialize it with `--force-new-cluster`. Use `--force` to suppress this message.',
  );
  return new SkeinError('Unavailable', parts.join(' '));
}

export const swarmLocked = () =>
  new SkeinError(
    'Unavailable',
    'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.',
  );

export const lockedManagerLeaves = () =>
  new SkeinError(
    'Unavailable',
    'Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.',
  );

export const addressLost = (address: string, flag: string): string =>
  `this host no longer has the address ${address}, so other nodes cannot reach it: restore the address, or run "skein swarm readdress ${flag} NEW_ADDRESS"`;

export const plaintextInPublic = (address: string, remedy: string): SkeinError =>
  new SkeinError('FailedPrecondition', `the address ${address} is public, and this swarm sends plaintext: ${remedy}`);

export const noSessionYet = (lastError: string) =>
  new SkeinError(
    'Unavailable',
    `the addresses were changed, but no manager has answered yet${lastError && ` (${lastError})`}. This node keeps trying. If the managers have moved too, give one with --manager-addr`,
  );

export const notLocked = () => new SkeinError('Conflict', 'swarm is not locked');

export const membershipMissing = (path: string): SkeinError =>
  new SkeinError(
    'FailedPrecondition',
    `${path} was missing when skeind started, but this host has other files of a swarm: restore it and restart skeind, ` +
      'or run "docker swarm leave --force" to delete them',
  );
