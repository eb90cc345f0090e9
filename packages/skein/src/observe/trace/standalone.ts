/** Traces from a container of this host that is on no overlay network. All its targets are outside. */
import { isIP } from 'node:net';
import type { ContainerReport } from '../../net/sandbox/index.ts';
import type { TraceReport, TraceRequest } from '../model/trace.ts';
import { shortName } from './directory.ts';
import type { TracedHost } from './host.ts';
import { lookUp } from './lookup.ts';
import { traceAddresses } from './outside/index.ts';
import { here } from './wording.ts';

export async function traceStandalone(
  host: TracedHost,
  container: ContainerReport,
  request: TraceRequest,
  signal: AbortSignal,
): Promise<TraceReport> {
  const begin = performance.now();
  const { target, port, protocol, family } = request;
  const isName = isIP(target) === 0;
  const { addresses } = isName
    ? await lookUp(container.networkNamespace, target, family, signal)
    : { addresses: [target] };
  const tasks = await traceAddresses(host, container, addresses, request);
  const cause = {
    hops: [here(host.hostname, 'name', `"${target}" is not found at 127.0.0.11`)],
    fix: 'give its address instead. The default bridge has no names of containers, and a trace cannot look up others there',
  };
  return {
    ...{ version: 1, source: { name: shortName(container.name), node: host.hostname }, target, port, protocol, tasks },
    resolution: isName && addresses.length > 0 ? `"${target}" resolves to ${addresses.join(', ')}.` : '',
    ...(addresses.length === 0 && { cause }),
    state: tasks.length > 0 && tasks.every(({ state }) => state === 'ok') ? 'ok' : 'failed',
    milliseconds: Math.round(performance.now() - begin),
  };
}
