/** Whether a swarm can move to another data path. */

import { create } from '@bufbuild/protobuf';
import { hasFeature, newObjectId, SkeinError } from '../../../../base/index.ts';
import {
  type Cluster,
  type DataPathChange,
  DataPathChangeSchema,
  type Node,
  DataPathChange_Phase as Phase,
} from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, PortConfig_Protocol } from '../../../../base/swarmkit/gen/types_pb.js';
import { allPorts } from '../../../spec/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../../store/index.ts';
import { smallestHostMtu } from '../../addresses/index.ts';
import { isGone } from '../../model/tasks.ts';
import { runsSkein } from '../group/requirements.ts';
import { currentPath, hostName, pathName, runningChange } from './paths.ts';
import { encryptedOption, exposingNetworks, isEncrypted, markEncrypted } from './shared-networks.ts';

/** New networks get no larger MTU. */
const ethernetMtu = 1500;
const gossipPort = 7946;

/**
 * @returns the change that leads to the path: a new one, or the one under way. Undefined if the swarm has that path.
 * @throws SkeinError FailedPrecondition with each obstacle and its remedy.
 */
export function beginChange(
  tx: WriteTransaction,
  cluster: Cluster,
  request: { readonly wireguard?: boolean; readonly port?: number },
): DataPathChange | undefined {
  if (request.wireguard === undefined && request.port === undefined) return undefined;
  const from = currentPath(cluster);
  const running = runningChange(tx);
  const { wireguard, port } = { ...(running?.to ?? from), ...request };
  if (running?.phase === Phase.UNDO)
    throw refusal(['the last change has failed and is being undone: try again in a moment']);
  if (running && (running.to?.wireguard !== wireguard || running.to.port !== port)) {
    const doing = running.encrypts.length > 0 ? 'encrypting a network' : `changing to ${pathName(running.to)}`;
    throw refusal([
      `it is still ${doing}: wait for that with "skein swarm update --data-path-port ${running.to?.port}"`,
    ]);
  }
  if (running) return running;
  if (wireguard === from.wireguard && port === from.port) return undefined;

  const leavesWireguard = from.wireguard && !wireguard;
  const exposing = leavesWireguard ? exposingNetworks(tx, tx.list('service')).map(({ id }) => id) : [];
  const obstacles = [
    ...tx.list('node').flatMap((node) => obstacleOf(node) ?? []),
    ...(port === from.port ? [] : usersOfPort(tx, port)),
    ...(leavesWireguard ? networksWithoutEsp(tx) : []),
    ...(exposing.length > 0 ? tx.list('node').flatMap((node) => olderRelease(node) ?? []) : []),
  ];
  if (obstacles.length > 0) throw refusal(obstacles);
  // Inside WireGuard, nodes need not learn of it at the same time.
  markEncrypted(tx, exposing);
  const hostMtu = smallestHostMtu(tx, wireguard);
  const hasOtherSizes = wireguard !== from.wireguard;
  return create(DataPathChangeSchema, {
    id: newObjectId(),
    from,
    to: { wireguard, port, mtu: hasOtherSizes ? (wireguard ? hostMtu : 0) : from.mtu },
    probeMtu: hasOtherSizes ? Math.min(hostMtu ?? ethernetMtu, ethernetMtu) : 0,
    probesEsp: leavesWireguard && tx.list('network').some(isEncrypted),
  });
}

/** @returns why running networks cannot become encrypted. */
export function encryptionObstacles(tx: ReadTransaction, networkIds: readonly string[]): string[] {
  const hasIngress = networkIds.some((id) => tx.get('network', id)?.spec?.ingress);
  return tx.list('node').flatMap((node) => {
    if (runsSkein(node) || node.description === undefined)
      return olderRelease(node) ?? (isGone(node) ? undefined : obstacleOf(node)) ?? [];
    // The proxy's network has no tasks on dockerd.
    if (!hasIngress) return [];
    return `node ${hostName(node)} runs dockerd, which cannot encrypt a running network: run "skein migrate" there, or create the ingress network again with --opt encrypted`;
  });
}

/** @returns a change that keeps the path, and encrypts running networks. */
export function encryptionChange(cluster: Cluster, networkIds: readonly string[]): DataPathChange {
  const path = currentPath(cluster);
  return create(DataPathChangeSchema, {
    id: newObjectId(),
    from: path,
    to: path,
    probesEsp: true,
    encrypts: [...networkIds],
  });
}

const olderRelease = (node: Node): string | undefined =>
  runsSkein(node) && !hasFeature(node, 'late-encryption')
    ? `node ${hostName(node)} has an earlier release of Skein, which cannot encrypt a running network: upgrade it`
    : undefined;

const refusal = (obstacles: readonly string[]): SkeinError =>
  new SkeinError('FailedPrecondition', `the data path cannot change: ${obstacles.join('\n')}`);

function obstacleOf(node: Node): string | undefined {
  const name = hostName(node);
  // Right after an election, or while the other managers hang, the leader has not heard from healthy nodes either.
  if (node.status?.state === NodeStatus_State.DOWN)
    return `node ${name} is not ready: see "skein doctor". Only if it is gone for good: "docker node rm --force ${node.id}"`;
  if (node.status?.state !== NodeStatus_State.READY)
    return `node ${name} is not ready, because it has not reported to this leader yet: try again in a minute`;
  if (!runsSkein(node)) return `node ${name} runs dockerd: run "skein migrate" there`;
  return undefined;
}

function usersOfPort(tx: ReadTransaction, port: number): string[] {
  if (port === gossipPort) return [`the gossip uses UDP ${port}: choose another port`];
  return tx.list('service').flatMap(({ endpoint, spec }) => {
    const isUser = allPorts(endpoint).some(
      ({ protocol, publishedPort }) => protocol === PortConfig_Protocol.UDP && publishedPort === port,
    );
    return isUser ? `service ${spec?.annotations?.name} publishes UDP ${port}: choose another port` : [];
  });
}

/** The nodes never learned that these networks have to be encrypted. */
function networksWithoutEsp(tx: ReadTransaction): string[] {
  return tx.list('network').flatMap(({ spec, driverState }) => {
    if (driverState?.name !== 'overlay' || encryptedOption in driverState.options) return [];
    if (!(encryptedOption in (spec?.driverConfig?.options ?? {}))) return [];
    return `network ${spec?.annotations?.name} would lose its encryption, because it was created for an earlier release of Skein: move its services to a new network with --opt encrypted, and remove it`;
  });
}
