import type { Image } from '../containerd/gen/images_pb.js';
import type { ImageConfig } from '../registry/manifest.ts';

/** An image with its names. */
export interface StoredImage {
  readonly id: string;
  readonly config: ImageConfig;
  /** Familiar, as in `ubuntu:latest`. */
  readonly tags: string[];
  /** Familiar, as in `ubuntu@sha256:…`. */
  readonly digests: string[];
  /** The chain ID of each layer, which covers the layers below it. */
  readonly chain: string[];
  /** Unpacked size of each layer in bytes. */
  readonly layerSizes: number[];
  /** The image of the container that was committed, while it exists. */
  readonly parent?: string | undefined;
  readonly lastTagTime: string;
  readonly target: NonNullable<Image['target']>;
}
