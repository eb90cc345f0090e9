/** What the listening sockets of a server say about connections that fail. */

import { isLoopback } from '../../model/connection-facts.ts';
import type { ContainerFacts, PublicationFacts } from '../../model/facts.ts';
import { clientOf } from '../failures.ts';
import { shortName } from '../view.ts';

/** How the clients arrive. */
export interface Approach {
  /** They are on one of the server's networks, where no port is translated. */
  readonly isInside: boolean;
  /** The server's addresses that they may use. Empty if these are unknown. */
  readonly addresses: readonly string[];
}

const unknown: Approach = { isInside: false, addresses: [] };
const wildcards = ['0.0.0.0', '::'];

type Closed = { readonly because: string; readonly remedy: string };

/** @returns why one of these containers refuses connections to one of these TCP ports, if its sockets show that. */
export function closedPort(
  servers: readonly ContainerFacts[],
  ports: readonly number[],
  approach = unknown,
): Closed | undefined {
  // Rules of a container's own may forward the port.
  const known = servers.filter(({ listening, filtersPackets }) => listening !== undefined && !filtersPackets);
  return known.flatMap((server) => ports.flatMap((port) => closedAt(server, port, approach) ?? []))[0];
}

function closedAt(server: ContainerFacts, asked: number, { isInside, addresses }: Approach): Closed | undefined {
  const { listening = [], publishes, service } = server;
  const name = shortName(server);
  const target = publishes.find((each) => each.protocol === 'tcp' && each.publishedPort === asked)?.targetPort;
  // The routing mesh translates the port in the container.
  const isTranslated = !isInside && target !== undefined;
  // The counters have the target port for a port of mode host.
  const isDirect = !isTranslated || publishes.some(({ targetPort }) => targetPort === asked);
  const own = listening.filter(({ port }) => (isDirect && port === asked) || (isTranslated && port === target));
  const serves = ({ address }: { address: string }): boolean => {
    const plain = address.replace('::ffff:', '');
    return wildcards.includes(plain) || (addresses.length > 0 ? addresses.includes(plain) : !isLoopback(plain));
  };
  if (own.some(serves)) return undefined;
  const [narrow] = own;
  if (narrow !== undefined)
    return {
      because: `${name} listens only on ${narrow.address}:${narrow.port}`,
      remedy: `make the program listen on 0.0.0.0:${narrow.port}`,
    };
  if (isInside && target !== undefined && listening.some(({ port }) => port === target))
    return {
      because: `${asked} is the published port of ${clientOf(server)}, which only clients outside can use; its program listens on port ${target}`,
      remedy: `let the client connect to ${clientOf(server)}:${target}`,
    };
  const publication = isInside
    ? undefined
    : publishes.find((each) => each.protocol === 'tcp' && each.publishedPort === asked);
  const mismatch = publication && mismatchOf(server, publication);
  if (mismatch !== undefined) return mismatch;
  const others = [...new Set(listening.map(({ port }) => port))].join(', ');
  const logs = `docker ${service === '' ? '' : 'service '}logs --tail 20 ${clientOf(server)}`;
  return {
    because: `no program of ${name} listens on port ${isInside ? asked : (target ?? asked)}${others && `, only on ${others}`}`,
    remedy:
      others === ''
        ? logs
        : `${isTranslated ? 'let the published port lead to' : 'use'} port ${others}, or see why the program has not opened the other: ${logs}`,
  };
}

/** @returns the mistake in a publication behind which nothing listens, if the container's sockets show one. */
export function mismatchOf(server: ContainerFacts, publication: PublicationFacts): Closed | undefined {
  const { listening = [], publishes, service } = server;
  const { protocol, publishedPort, targetPort, hasOtherProtocol } = publication;
  const isPublished = (wanted: string, port: number): boolean =>
    publishes.some((each) => each.protocol === wanted && each.targetPort === port);
  const replace = (wanted: string): string =>
    service === ''
      ? `create ${server.name} again with --publish ${wanted}`
      : `docker service update --publish-rm ${targetPort}/${protocol} --publish-add ${wanted} ${service}`;
  const other = protocol === 'tcp' ? 'udp' : 'tcp';
  if (hasOtherProtocol && !isPublished(other, targetPort))
    return {
      because: `port ${publishedPort} is published for ${protocol.toUpperCase()}, and the program of ${clientOf(server)} listens with ${other.toUpperCase()}`,
      remedy: replace(`${publishedPort}:${targetPort}/${other}`),
    };
  if (
    protocol !== 'tcp' ||
    isPublished('tcp', publishedPort) ||
    !listening.some(({ port, address }) => port === publishedPort && !isLoopback(address))
  )
    return undefined;
  return {
    because: `published port ${publishedPort} leads to port ${targetPort}, but the program of ${clientOf(server)} listens on ${publishedPort}: the order is PUBLISHED:TARGET`,
    remedy: `if the two numbers are reversed: ${replace(`${targetPort}:${publishedPort}`)}`,
  };
}

/** @returns what is ruled out, as the end of a sentence; '' if the sockets are unknown or a port is closed. */
export function althoughListening(
  servers: readonly ContainerFacts[],
  ports: readonly number[],
  approach = unknown,
): string {
  const isKnown = servers.every(({ listening, filtersPackets }) => listening !== undefined && !filtersPackets);
  if (servers.length === 0 || ports.length === 0 || !isKnown || closedPort(servers, ports, approach) !== undefined)
    return '';
  return `, although a program listens on port ${ports.join(', ')}`;
}
