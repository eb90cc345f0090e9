/**
 * metrics: `GET /metrics` in Prometheus' text format, on an address of its own, as in dockerd. Values are read at each
 * request. Loaded only if the daemon has an address for it.
 */
import { createServer, type Server, type ServerResponse } from 'node:http';
import { errorText } from '../../base/index.ts';
import type { Engine } from '../types.ts';
import { engineMetrics } from './engine.ts';
import { contentType, exposition } from './exposition.ts';
import { skeinMetrics } from './skein.ts';
import { swarmMetrics } from './swarm.ts';

/** Prometheus keeps one connection for each target. */
const maxConnections = 64;

/** @returns a server that does not listen yet. */
export function createMetricsServer(engine: Engine): Server {
  const server = createServer(({ method = '', url = '' }, response) => {
    const path = url.split('?', 1)[0];
    if (path !== '/metrics') respond(response, 404, 'text/plain', '404 page not found\n');
    else if (method !== 'GET' && method !== 'HEAD') respond(response, 405, 'text/plain', 'Method Not Allowed\n');
    else void answer(engine, response);
  });
  server.maxConnections = maxConnections;
  return server;
}

async function answer(engine: Engine, response: ServerResponse): Promise<void> {
  try {
    const metrics = [...(await engineMetrics(engine)), ...swarmMetrics(engine), ...skeinMetrics(engine)];
    respond(response, 200, contentType, await exposition(metrics));
  } catch (error) {
    engine.logger.warn({ error: errorText(error) }, 'cannot collect metrics');
    respond(response, 500, 'text/plain', `${errorText(error)}\n`);
  }
}

function respond(response: ServerResponse, status: number, type: string, text: string): void {
  response.writeHead(status, { 'Content-Type': type }).end(text);
}
