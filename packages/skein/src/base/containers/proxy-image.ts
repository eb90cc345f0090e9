const tag = 'caddy:2.11.9-alpine';

/**
 * The image of the HTTPS proxy. It gets the keys of all names, so it must not change behind the tag.
 * `npm run check:proxy` compares it with the registry.
 */
export const defaultProxyImage = {
  tag,
  pinned: `${tag}@sha256:003a97808e781aa9f7e75cc2f43d34d461099031faf5e20faefb9f61126836f0`,
} as const;

/** The defaults of earlier releases. The leader replaces them, and leaves any other image alone. */
export const formerProxyImages: readonly string[] = [
  'caddy:2.11.2-alpine@sha256:834468128c7696cec0ceea6172f7d692daf645ae51983ca76e39da54a97c570d',
];
