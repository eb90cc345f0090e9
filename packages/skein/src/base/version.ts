import manifest from '../../package.json' with { type: 'json' };

/** Identifies this build. The bundler fills in the values of `packaging/version.ts`; a run from source has none. */
export const productVersion = {
  version: process.env.SKEIN_BUILD_VERSION ?? manifest.version,
  gitCommit: process.env.SKEIN_BUILD_COMMIT ?? '',
  buildTime: process.env.SKEIN_BUILD_TIME ?? '',
} as const;
