/** Programs that look for another container, or for their host, at `localhost`. */

import { isFailing, lastsMs } from '../../causes/failing.ts';
import type { ConnectionFacts } from '../../model/connection-facts.ts';
import type { HostFacts } from '../../model/facts.ts';
import type { Finding, Possibility } from '../../model/findings.ts';
import { clientOf, serverFor } from '../failures.ts';
import { findingKind } from '../kind.ts';
import { shortName, type View } from '../view.ts';

/** A health check or a start script may wait for the container's own program for this long. */
const startMs = 30_000;

type Refused = NonNullable<ConnectionFacts['toItself']>[number];

export function checkLoopback(view: View, host: HostFacts): Finding[] {
  return (host.connections?.toItself ?? []).flatMap((refused) => {
    const { name, port, connected, quietMs, isOnHost } = refused;
    const own = host.containers.find((each) => each.name === name);
    const isSettled = own?.takesTraffic && host.time - (own.started ?? host.time) > startMs;
    const isClosed = own?.listening?.every((each) => each.port !== port);
    const goesOn = isFailing(refused) && connected === 0 && quietMs < lastsMs.recovered;
    if (!isSettled || !isClosed || !goesOn || view.skipsTraffic(clientOf(refused))) return [];
    const server = serverFor(view.snapshot, clientOf(refused), port);
    // Many programs look for an optional helper at localhost.
    return server !== undefined || isOnHost ? toLocalhost(host, refused, server) : [];
  });
}

const toLocalhost = findingKind(
  {
    name: 'connects-to-localhost',
    check: 'traffic',
    reports:
      'a container keeps connecting to a closed port of localhost, which its host or a container on its networks has open',
  },
  ({ node: { hostname } }: HostFacts, refused: Refused, server: string | undefined) => {
    const { address, port, service, name } = refused;
    const client = clientOf(refused);
    const inspect =
      service === '' ? `on ${hostname}: docker inspect ${name}` : `docker service inspect --pretty ${service}`;
    const meant: Possibility = {
      cause: `it means ${server ?? `the program on ${hostname}`}, which listens on port ${port}`,
      test: `its settings name localhost or ${address}: ${inspect}`,
      remedy: server
        ? `let ${client} connect to ${server}:${port}`
        : `give ${client} the extra host host.docker.internal:host-gateway, and let it connect to that name`,
    };
    const logs = `${service === '' ? `on ${hostname}: docker` : 'docker service'} logs --tail 20 ${client}`;
    return {
      severity: 'warn',
      subject: `connections from ${client} to ${address}:${port} fail`,
      affects: `the last ${refused.refused} connections of ${shortName(refused)} on ${hostname}`,
      seen: `in a container, localhost is the container itself, and no program of ${client} listens on port ${port}`,
      possible: [meant, { cause: 'one of its own programs has not started', test: logs }],
      about: { services: [client], nodes: [hostname] },
    };
  },
);
