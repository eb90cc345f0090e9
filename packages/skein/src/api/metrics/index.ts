/**
 * metrics: `GET /metrics` in Prometheus' text format, on an address of its own, as in dockerd. Values are read at each
 * request. Loaded only if the daemon has an address for it.
 */
import { createServer, type Server, type ServerResponse } from 'node:http';
import { errorText, unlessAborted } from '../../base/index.ts';
import type { Engine } from '../types.ts';
import { engineMetrics, processMetrics } from './engine.ts';
import { contentType, exposition, gaugeBy, type Metric } from './exposition.ts';
import { diskMetrics, hostMetrics } from './host.ts';
import { nameMetrics, skeinMetrics } from './skein.ts';
import { swarmMetrics } from './swarm.ts';

/** Prometheus keeps one connection for each target. */
const maxConnections = 64;
/** Prometheus waits for ten seconds by default. */
const sourceTimeoutMs = 5_000;

/** Metrics that depend on containerd, a disk or the name server. If one of those fails or hangs, the others matter all the more. */
type Sources = Readonly<Record<string, () => Promise<Metric[]>>>;

/** @returns a server that does not listen yet. */
export function createMetricsServer(engine: Engine): Server {
  const sources = {
    engine: oneAtATime(() => engineMetrics(engine)),
    host: () => hostMetrics(engine),
    disk: () => diskMetrics(engine),
    names: () => nameMetrics(engine),
  };
  const server = createServer(({ method = '', url = '' }, response) => {
    const path = url.split('?', 1)[0];
    if (path !== '/metrics') respond(response, 404, 'text/plain', '404 page not found\n');
    else if (method !== 'GET' && method !== 'HEAD') respond(response, 405, 'text/plain', 'Method Not Allowed\n');
    else void answer(engine, sources, response);
  });
  server.maxConnections = maxConnections;
  return server;
}

/** Scrapes share the call in progress, so that calls to a containerd that hangs do not pile up. */
function oneAtATime(read: () => Promise<Metric[]>): () => Promise<Metric[]> {
  let current: Promise<Metric[]> | undefined;
  return () => {
    current ??= read().finally(() => {
      current = undefined;
    });
    return current;
  };
}

async function answer(engine: Engine, sources: Sources, response: ServerResponse): Promise<void> {
  try {
    const metrics = [
      ...(await readAll(sources, engine)),
      ...processMetrics(engine),
      ...swarmMetrics(engine),
      ...skeinMetrics(engine),
    ];
    respond(response, 200, contentType, await exposition(metrics));
  } catch (error) {
    engine.logger.warn({ error: errorText(error) }, 'cannot collect metrics');
    respond(response, 500, 'text/plain', `${errorText(error)}\n`);
  }
}

async function readAll(sources: Sources, { logger }: Engine): Promise<Metric[]> {
  const up: Record<string, number> = {};
  const metrics = await Promise.all(
    Object.entries(sources).map(([source, read]) => {
      up[source] = 1;
      return unlessAborted(read(), AbortSignal.timeout(sourceTimeoutMs)).catch((error: unknown) => {
        logger.warn({ source, error: errorText(error) }, 'cannot collect metrics');
        up[source] = 0;
        return [];
      });
    }),
  );
  return [...metrics.flat(), gaugeBy('skein_metrics_up', 'Whether a source of metrics has answered.', 'source', up)];
}

function respond(response: ServerResponse, status: number, type: string, text: string): void {
  response.writeHead(status, { 'Content-Type': type }).end(text);
}
