/**
 * Deletes tracked flows whose target is gone, so that their next packets are balanced again. Errors are only logged:
 * the flows then end by their timeout.
 */
import { Conntrack, familyOf, type NetworkNamespace, readSysctl, type TcpEnds } from '@skein/netlink';
import { errorText, type Logger } from '../../../base/index.ts';

/** Checked first, because listing flows takes milliseconds: the kernel has one table for all namespaces. */
const flowCount = 'net.netfilter.nf_conntrack_count';

const [IPPROTO_TCP, IPPROTO_UDP] = [6, 17];

/**
 * Deletes untranslated UDP flows to these ports. A client that sent datagrams before the port was published would
 * otherwise never reach a task. @returns the number of deleted flows.
 */
export function forgetUntranslated(namespace: NetworkNamespace, ports: ReadonlySet<number>, logger: Logger): number {
  if (ports.size === 0) return 0;
  return forget(namespace, logger, (conntrack) =>
    conntrack.deleteMatching(
      ({ protocol, original, reply }) =>
        protocol === IPPROTO_UDP &&
        ports.has(original.destinationPort ?? 0) &&
        reply.source === original.destination &&
        reply.sourcePort === original.destinationPort &&
        reply.destination === original.source &&
        reply.destinationPort === original.sourcePort,
    ),
  );
}

/**
 * Deletes UDP flows to the former targets of these ports. A client that keeps sending would otherwise stay there.
 * @param moved port → its former addresses.
 * @returns the number of deleted flows.
 */
export function forgetMoved(
  namespace: NetworkNamespace,
  moved: ReadonlyMap<number, ReadonlySet<string>>,
  logger: Logger,
): number {
  if (moved.size === 0) return 0;
  return forget(namespace, logger, (conntrack) =>
    conntrack.deleteMatching(
      ({ protocol, original, reply }) =>
        protocol === IPPROTO_UDP &&
        reply.source !== original.destination &&
        moved.get(original.destinationPort ?? 0)?.has(reply.source) === true,
    ),
  );
}

/** Deletes UDP flows that came to this address and were translated to one of these ports. @returns their number. */
export function forgetDatagrams(
  namespace: NetworkNamespace,
  address: string,
  ports: ReadonlySet<number>,
  logger: Logger,
): number {
  return forget(namespace, logger, (conntrack) =>
    conntrack.deleteMatching(
      ({ protocol, original, reply }) =>
        protocol === IPPROTO_UDP && original.destination === address && ports.has(reply.sourcePort ?? 0),
    ),
  );
}

/** Deletes the flows that were translated to one of these addresses. @returns their number. */
export function forgetFlows(namespace: NetworkNamespace, targets: ReadonlySet<string>, logger: Logger): number {
  if (targets.size === 0) return 0;
  const families = new Set([...targets].map(familyOf));
  return forget(namespace, logger, (conntrack) =>
    [...families].reduce(
      (count, family) =>
        count +
        conntrack.deleteMatching(
          ({ original, reply }) => targets.has(reply.source) && original.destination !== reply.source,
          { family },
        ),
      0,
    ),
  );
}

/** Deletes untranslated flows to these virtual IPs, so that the next SYN of a waiting client can reach a task. */
export function forgetWaiting(
  namespace: NetworkNamespace,
  virtualIps: Pick<ReadonlySet<string>, 'has'>,
  logger: Logger,
): number {
  return forget(namespace, logger, (conntrack) =>
    conntrack.deleteMatching(
      ({ original, reply }) => virtualIps.has(original.destination) && reply.source === original.destination,
    ),
  );
}

/** @returns the TCP connections that were translated to one of these addresses, as their clients see them. */
export function translatedTo(namespace: NetworkNamespace, targets: ReadonlySet<string>): TcpEnds[] {
  if (readSysctl(namespace, flowCount) === '0') return [];
  using conntrack = Conntrack.open(namespace);
  return conntrack
    .list()
    .filter(({ protocol, reply }) => protocol === IPPROTO_TCP && targets.has(reply.source))
    .map(({ original: { sourcePort = 0, destinationPort = 0, ...rest } }) => ({
      ...rest,
      sourcePort,
      destinationPort,
    }));
}

/**
 * @returns the waiting connections that no task has answered. A busy server may answer a late copy of a SYN with another
 * sequence number, and then reset the connection.
 * @param wasSent a copy has gone out, so a connection without a translated flow is refused or still held.
 */
export function stillWaiting<Ends extends TcpEnds>(
  namespace: NetworkNamespace,
  connections: readonly Ends[],
  wasSent: boolean,
): Ends[] {
  if (connections.length === 0) return [];
  using conntrack = Conntrack.open(namespace);
  return connections.filter((ends) => {
    const flow = conntrack.find(IPPROTO_TCP, ends);
    if (flow === undefined) return !wasSent;
    return !flow.isAnswered && flow.reply.source !== ends.destination;
  });
}

function forget(namespace: NetworkNamespace, logger: Logger, action: (conntrack: Conntrack) => number): number {
  try {
    if (readSysctl(namespace, flowCount) === '0') return 0;
    using conntrack = Conntrack.open(namespace);
    return action(conntrack);
  } catch (error) {
    logger.error({ error: errorText(error) }, 'cannot delete tracked flows');
    return 0;
  }
}
