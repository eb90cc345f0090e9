/** Answers what this host sees of a trace: watches for its packets, then reads the tables on their way. */
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError } from '../../base/index.ts';
import type { Side } from '../model/trace.ts';
import type { TracedHost } from './host.ts';
import type { WatchRequest } from './questions.ts';
import { holderOf, networkHere, readSide, wayOf } from './side.ts';
import { Watch } from './watch.ts';

/**
 * @param target address of the target of the probes.
 * @param during runs while everything is watched.
 */
export async function observe(
  host: TracedHost,
  request: WatchRequest,
  target: string,
  during: () => Promise<void>,
): Promise<Side> {
  const { networkId, own, other, client, port, protocol, marks } = request;
  const here = networkHere(host, networkId);
  if (here === undefined) throw new SkeinError('NotFound', `no container on ${host.hostname} uses this network`);
  const ends = { network: here.network, own, other, client: client ?? other, port, protocol };
  const before = readSide(host, ends);
  if (request.milliseconds === 0) return { ...before, seen: [], drops: [] };
  const way = wayOf(host, here.network, before.record?.vtep ?? '');
  const holder = holderOf(host, networkId, own);
  using watch = new Watch({
    marks: { base: marks },
    target,
    host: host.host,
    underlay:
      way.link === '' || way.link === 'lo'
        ? undefined
        : { networkNamespace: host.overlay.underlay, interfaceName: way.link },
    vxlanPort: way.port,
    container: holder && {
      networkNamespace: holder.container.networkNamespace,
      interfaceName: holder.endpoint.interfaceName,
    },
    logger: host.logger,
  });
  await during();
  const { seen, drops } = watch.read();
  // The port may have opened, or the wait may have ended, after the last probe.
  return { ...before, ...readSide(host, ends), seen, drops };
}

/** The same for another node, which sends the probes. */
export function observeFor(host: TracedHost, request: WatchRequest, signal: AbortSignal): Promise<Side> {
  return observe(host, request, request.target, async () => {
    await sleep(request.milliseconds, undefined, { signal });
  });
}
