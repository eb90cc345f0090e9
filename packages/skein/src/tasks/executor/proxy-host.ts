/** The additions that a task of the HTTPS proxy needs from its node. */
import { defaultProxyImage, formerProxyImages } from '../../base/containers/proxy-image.ts';
import { ifCode } from '../../base/index.ts';
import type { ProxyConfig } from '../../base/swarmkit/gen/dispatcher_pb.js';
import type { Images, MountSpec } from '../../runtime/container/types.ts';

/** A proxy that is replaced completes the requests of all services, whose tasks go on. */
export const proxyGraceSeconds = 60;

/** The part of the node that configures the proxy. */
export interface ProxyHost {
  receive(config: ProxyConfig): void;
  /** Creates the directory with the configuration. */
  mount(): MountSpec;
  /** Resolves when a new container serves the configuration, or has ended. */
  start(containerId: string, isRunning: () => boolean, signal: AbortSignal): Promise<void>;
  /** Keeps a running container up to date, also one of an earlier daemon. */
  adopt(containerId: string): void;
  /** Resolves when a stop signal would cut off no request. */
  beforeStop(image: string, signal: AbortSignal): Promise<void>;
  release(containerId: string): Promise<void>;
}

/** @returns the ID of a local image that stands in for a default one of the proxy. A loaded image has no digest. */
export async function loadedProxyImage(images: Pick<Images, 'find'>, image: string): Promise<string | undefined> {
  if (image !== defaultProxyImage.pinned && !formerProxyImages.includes(image)) return undefined;
  return await images.find(image.replace(/@.*/, '')).catch(ifCode('NotFound'));
}
