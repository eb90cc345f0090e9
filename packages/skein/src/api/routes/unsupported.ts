/** Endpoints that Skein does not support, each with an explanation. */
import { unsupportedError } from '../errors.ts';
import type { Route } from '../types.ts';

/** Method, path and explanation. */
const unsupported: readonly (readonly [Route['method'], string, string])[] = [
  ['GET', '/containers/:id/attach/ws', 'Skein does not support attaching over WebSocket: use docker attach.'],
  ['GET', '/containers/:id/checkpoints', 'Skein does not support checkpoints.'],
  ['POST', '/containers/:id/checkpoints', 'Skein does not support checkpoints.'],
  ['GET', '/images/search', 'Skein does not support searching registries.'],
];

export function unsupportedRoutes(): Route[] {
  return unsupported.map(([method, path, sentence]) => ({
    method,
    path,
    handler: () => {
      throw unsupportedError(sentence);
    },
  }));
}
