/** Endpoints that Skein does not support, each with an explanation, and lists that are always empty. */
import { SkeinError } from '../../base/index.ts';
import { unsupportedError } from '../errors.ts';
import { pathParameter } from '../parameters.ts';
import { get, json } from '../reply.ts';
import type { Route } from '../types.ts';

const noPlugins = 'Skein does not support plugins.';

/** Method, path and explanation. */
const unsupported: readonly (readonly [Route['method'], string, string])[] = [
  ['GET', '/containers/:id/attach/ws', 'Skein does not support attaching over WebSocket: use docker attach.'],
  ['GET', '/containers/:id/checkpoints', 'Skein does not support checkpoints.'],
  ['POST', '/containers/:id/checkpoints', 'Skein does not support checkpoints.'],
  ['GET', '/images/search', 'Skein does not support searching registries.'],
  ['GET', '/plugins/privileges', noPlugins],
  ['POST', '/plugins/pull', noPlugins],
  ['POST', '/plugins/create', noPlugins],
];

export function unsupportedRoutes(): Route[] {
  return [
    ...unsupported.map(([method, path, sentence]) => ({
      method,
      path,
      handler: () => {
        throw unsupportedError(sentence);
      },
    })),
    get('/plugins', () => json([])),
    get('/plugins/:name/json', (call) => {
      throw new SkeinError('NotFound', `plugin "${pathParameter(call, 'name')}" not found`);
    }),
  ];
}
