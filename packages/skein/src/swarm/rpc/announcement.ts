/** The text with which a node tells others in gossip that it answers questions: `skein 1 <node ID> <host name>`. */

import { parseAddress } from '@skein/gossip';
import type { PeerInfo } from '../../net/cluster/index.ts';
import { isKeeperName } from '../../net/discovery/kept-records.ts';
import type { QueriedNode } from './types.ts';

const prefix = 'skein 1';

export const announcementOf = (nodeId: string, hostname: string): string => `${prefix} ${nodeId} ${hostname}`;

const announced = /^skein 1 ([0-9a-z]{1,32}) (\S{0,64})$/;

/** @returns the host name in an announcement; '' for a node that announces nothing, such as a dockerd. */
export const hostnameIn = (meta: string): string => announced.exec(meta)?.[2] ?? '';

/**
 * @returns each node once: the living one, if a restarted daemon has several names, or if a node has got another address.
 */
export function queriedNodes(peers: readonly PeerInfo[], port: number): QueriedNode[] {
  const nodes = new Map<string, QueriedNode>();
  for (const { name, address, state, networks, meta, returned, swarmState } of peers) {
    const { host } = parseAddress(address, port);
    const alive = state === 'alive' || state === 'suspect';
    if (state === 'left' || (nodes.get(host)?.alive && !alive)) continue;
    const [, nodeId = '', hostname = ''] = announced.exec(meta) ?? [];
    const kept = isKeeperName(name) && { isKept: true as const, ...(swarmState && { swarmState }) };
    nodes.set(host, { nodeId, hostname, address: host, answers: nodeId !== '', alive, ...kept, networks, returned });
  }
  const living = new Set([...nodes.values()].filter(({ alive }) => alive).map(({ nodeId }) => nodeId));
  return [...nodes.values()].filter(({ alive, answers, nodeId }) => alive || !answers || !living.has(nodeId));
}
