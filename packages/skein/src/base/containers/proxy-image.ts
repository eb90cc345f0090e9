const tag = 'caddy:2.11.2-alpine';

/** The image of the HTTPS proxy. It gets the keys of all names, so it must not change behind the tag. */
export const defaultProxyImage = {
  tag,
  pinned: `${tag}@sha256:834468128c7696cec0ceea6172f7d692daf645ae51983ca76e39da54a97c570d`,
} as const;
