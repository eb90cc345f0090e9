/** A manager's questions to the nodes about the HTTPS proxy. */
import * as z from 'zod';
import { withTimeout } from '../../base/index.ts';
import type { NodeQueries } from './types.ts';

export const proxyQuestions = { report: 'https-report', snippet: 'https-snippet' } as const;

const reportMs = 4_000;
const snippetMs = 20_000;

const reportShape = z.object({
  /** Of the configuration that all proxies of the node serve. Empty without a proxy. */
  version: z.string(),
  /** Why a proxy did not take the latest configuration. */
  error: z.string(),
  /** Service ID → Caddy's error. */
  refusedSnippets: z.record(z.string(), z.string()),
  takenPorts: z.array(z.string()),
  /** The tasks behind the proxy, with their TCP sockets. */
  backends: z.array(
    z.object({
      serviceId: z.string(),
      listeners: z.array(z.object({ address: z.string(), port: z.number(), isReachable: z.boolean() })),
    }),
  ),
});
export type ProxyReport = z.output<typeof reportShape>;

export async function askProxy(
  queries: Pick<NodeQueries, 'ask'>,
  nodeId: string,
  signal: AbortSignal,
): Promise<ProxyReport> {
  return reportShape.parse(await queries.ask(nodeId, proxyQuestions.report, null, withTimeout(signal, reportMs)));
}

/** @returns the error of the node's Caddy, or '' if it accepts the snippet. */
export async function askAboutSnippet(
  queries: Pick<NodeQueries, 'ask'>,
  nodeId: string,
  snippet: string,
  signal: AbortSignal,
): Promise<string> {
  return z.string().parse(await queries.ask(nodeId, proxyQuestions.snippet, snippet, withTimeout(signal, snippetMs)));
}
