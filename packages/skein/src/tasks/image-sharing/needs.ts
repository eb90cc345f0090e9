/** Tells whether a service runs an image, or would run it after a rollback. Workers ask a manager. */
import { ignoring } from '../../base/index.ts';
import type { ContainerSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { familiarReference, type NamedImage, parseReference } from '../../runtime/container/index.ts';
import { askManagers, type NeedsOptions } from '../ask-managers.ts';
import { serviceContainers } from './pins.ts';
import { neededQuestion, neededShape } from './protocol.ts';

export class ImageNeeds {
  readonly #options: NeedsOptions;

  constructor(options: NeedsOptions) {
    this.#options = options;
    // The answer names no service and no image, so any node may ask.
    options.queries.answer(neededQuestion, async (request, _caller, signal) => {
      const { swarm } = options;
      await swarm.managerGroup()?.current(signal);
      const image = neededShape.parse(request);
      return swarm
        .control()
        .store.view(serviceContainers)
        .some((container) => mayRun(container, image));
    });
  }

  /** @throws SkeinError Unavailable if no manager knows. */
  async isNeeded({ id, names }: NamedImage, signal: AbortSignal): Promise<boolean> {
    return await askManagers(this.#options, neededQuestion, { id, names: [...names] }, 'images', signal);
  }
}

/** A tag counts beside a pin or a digest, because a node may run its own build of that name. */
export function mayRun(
  { image, imagePin }: Pick<ContainerSpec, 'image' | 'imagePin'>,
  { id, names }: NamedImage,
): boolean {
  const isId = image.endsWith(`@${id}`) || (image !== '' && id.startsWith(image.replace(/^(sha256:)?/, 'sha256:')));
  if (isId || imagePin?.id === id) return true;
  const reference = ignoring(['InvalidArgument'], () => parseReference(image));
  if (reference === undefined) return false;
  const { domain, path, digest, tag = digest ? undefined : 'latest' } = reference;
  const wanted = [...(digest ? [{ domain, path, digest }] : []), ...(tag ? [{ domain, path, tag }] : [])];
  return wanted.some((each) => names.includes(familiarReference(each)));
}
