import type { ImagePin } from '../../base/swarmkit/gen/specs_pb.js';

/**
 * @param own a node's own build of the name that the pin stands for.
 * @returns whether the node's tasks run that build. A later build on a manager is the service's next version, so it waits
 * for an update.
 */
export function prefersOwnBuild(pin: ImagePin, own: { readonly taggedMs: number }, isManager: boolean): boolean {
  return pin.yields || (!isManager && own.taggedMs > pin.taggedMs);
}
