/** Gets the image of a task onto this host. */
import { errorText, ifCode, type RepeatedMessages, SkeinError } from '../../base/index.ts';
import type { ContainerSpec } from '../../base/swarmkit/gen/specs_pb.js';
import {
  decodeRegistryAuth,
  familiarReference,
  isLoginFor,
  parseReference,
  withDefaultTag,
} from '../../runtime/container/index.ts';
import type { Images } from '../../runtime/container/types.ts';
import type { PinnedImages } from './pinned-images.ts';
import { loadedProxyImage } from './proxy-host.ts';
import type { PullSum } from './pull-progress.ts';
import type { TaskPulls } from './task-pulls.ts';

export type WantedImage = Pick<ContainerSpec, 'image' | 'imagePin' | 'pullOptions'>;

export interface TaskImagesOptions {
  readonly images: Pick<Images, 'find'>;
  readonly pulls: TaskPulls;
  readonly pinned: Pick<PinnedImages, 'provide'>;
  readonly repeats: RepeatedMessages;
}

/** One request for an image. */
export class ImageFetch {
  readonly #options: TaskImagesOptions;
  readonly #wanted: WantedImage;
  #sum: PullSum | undefined;

  constructor(options: TaskImagesOptions, wanted: WantedImage) {
    this.#options = options;
    this.#wanted = wanted;
  }

  /** For users: `pulling nginx:1.29: 3MB of 70MB`. */
  get progress(): string {
    const [name, text] = [this.#wanted.image.replace(/@sha256:.*/, ''), this.#sum?.text];
    return `pulling ${name}${text ? `: ${text}` : ''}`;
  }

  /**
   * Asks the registry unless an ID or a digest names a local image, as dockerd does. Falls back to a local image.
   * @param isCurrent the leader has had this name fetched, so a local image will do.
   * @returns the image's ID, unless the spec's name leads to it.
   */
  async run(signal: AbortSignal, isCurrent = false): Promise<string | undefined> {
    const { pinned, pulls, repeats } = this.#options;
    const { image, imagePin, pullOptions } = this.#wanted;
    const began = (sum: PullSum): void => {
      this.#sum = sum;
    };
    if (imagePin) return await pinned.provide(image, imagePin, signal, began);
    const loaded = await loadedProxyImage(this.#options.images, image);
    if (loaded !== undefined) return loaded;
    const isLocal = await this.#isLocal();
    if (isLocal && (isCurrent || /(^|@)sha256:[0-9a-f]{64}$/.test(image))) return undefined;
    const stored = decodeRegistryAuth(pullOptions?.registryAuth);
    // dockerd keeps a service's login when its image moves to another registry, and earlier releases have stored such logins.
    const auth = stored && isLoginFor(stored, image) ? stored : undefined;
    try {
      // A name without a tag would mean all tags.
      await pulls.pull(familiarReference(withDefaultTag(parseReference(image))), auth, signal, isLocal, began);
    } catch (error) {
      signal.throwIfAborted();
      const withheld = `. The service's login is for ${stored?.serveraddress}, and was not sent: update the service with --with-registry-auth`;
      const isDenied = /pull access denied|no basic auth credentials|unauthorized/i.test(errorText(error));
      const advice = isDenied ? '. For a private image, log in and deploy with --with-registry-auth' : '';
      const reason = errorText(error) + (auth === stored ? advice : withheld);
      if (!(await this.#isLocal()))
        throw new SkeinError('NotFound', `No such image: ${image}: ${reason}`, { cause: error });
      repeats.warn(`${image} ${reason}`, { image, reason }, 'could not pull image; using the local one');
    }
    return undefined;
  }

  async #isLocal(): Promise<boolean> {
    return (await this.#options.images.find(this.#wanted.image).catch(ifCode('NotFound'))) !== undefined;
  }
}
