/**
 * buildkit: `docker build` with a real BuildKit, which this folder finds or starts. Calls pass through in both directions. Skein
 * only adds its images to each build's session, as the source of `FROM` and the target of the result.
 *
 * It owns the directory `buildkit` in the data root, which is the cache of its own BuildKit, and the networks of that one's steps.
 */
export { BuildKit } from './buildkit.ts';
export { defaultImage as defaultBuildKitImage } from './launchers.ts';
