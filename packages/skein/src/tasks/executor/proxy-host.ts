/** The additions that a task of the HTTPS proxy needs from its node. */
import { defaultProxyImage } from '../../base/containers/proxy-image.ts';
import { ifCode } from '../../base/index.ts';
import type { ProxyConfig } from '../../base/swarmkit/gen/dispatcher_pb.js';
import type { Images, MountSpec } from '../../runtime/container/types.ts';

/** The part of the node that configures the proxy. */
export interface ProxyHost {
  receive(config: ProxyConfig): void;
  /** Creates the directory with the configuration. */
  mount(): MountSpec;
  /** Resolves when a new container serves the configuration, or has ended. */
  start(containerId: string, isRunning: () => boolean, signal: AbortSignal): Promise<void>;
  /** Keeps a running container up to date, also one of an earlier daemon. */
  adopt(containerId: string): void;
  release(containerId: string): Promise<void>;
}

/** @returns the ID of a local image that stands in for the proxy's default one. A loaded image has no digest. */
export async function loadedProxyImage(images: Pick<Images, 'find'>, image: string): Promise<string | undefined> {
  if (image !== defaultProxyImage.pinned) return undefined;
  return await images.find(defaultProxyImage.tag).catch(ifCode('NotFound'));
}
