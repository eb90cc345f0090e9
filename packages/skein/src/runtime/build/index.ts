/**
 * build: `docker build` for clients without BuildKit. Debian's `buildah` runs the Dockerfile; the context, the images that it
 * names and the result are Skein's.
 *
 * It owns the directory `build` in the data root, which is buildah's storage and the cache of layers. Steps run in a network
 * namespace on one of the host's bridges.
 */
export { ImageBuilder } from './builder.ts';
export { joinBridge } from './network.ts';
export { StepFailure } from './output.ts';
export { diskUsage } from './process.ts';
export type { Builder, BuildRequest, KeptCache } from './types.ts';
