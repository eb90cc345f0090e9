import { SkeinError } from '../../base/index.ts';

/** This manager does not lead, so it cannot change the cluster's objects. Nothing was changed: ask the leader. */
export class NotLeader extends SkeinError {
  override readonly name = 'NotLeader';

  constructor(options?: ErrorOptions) {
    super('Unavailable', 'this manager does not lead the swarm', options);
  }
}
