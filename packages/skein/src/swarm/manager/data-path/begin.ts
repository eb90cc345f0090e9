/** Whether a swarm can move to another data path. */
import { create } from '@bufbuild/protobuf';
import { newObjectId, SkeinError } from '../../../base/index.ts';
import {
  type Cluster,
  type DataPathChange,
  DataPathChangeSchema,
  type Node,
  DataPathChange_Phase as Phase,
} from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, PortConfig_Protocol } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { smallestHostMtu } from '../allocator/index.ts';
import { runsSkein } from '../group/requirements.ts';
import { currentPath, hostName, pathName, runningChange } from './paths.ts';

/** New networks get no larger MTU. */
const ethernetMtu = 1500;
const gossipPort = 7946;
const encrypted = 'encrypted';

/**
 * @returns the change that leads to the path: a new one, or the one under way. Undefined if the swarm has that path.
 * @throws SkeinError FailedPrecondition with each obstacle and its remedy.
 */
export function beginChange(
  tx: ReadTransaction,
  cluster: Cluster,
  request: { readonly wireguard?: boolean; readonly port?: number },
): DataPathChange | undefined {
  if (request.wireguard === undefined && request.port === undefined) return undefined;
  const from = currentPath(cluster);
  const running = runningChange(cluster);
  const { wireguard, port } = { ...(running?.to ?? from), ...request };
  if (running?.phase === Phase.UNDO)
    throw refusal(['the last change has failed and is being undone: try again in a moment']);
  if (running && (running.to?.wireguard !== wireguard || running.to.port !== port)) {
    const flags = `--data-path ${running.to?.wireguard ? 'wireguard' : 'vxlan'} --data-path-port ${running.to?.port}`;
    throw refusal([
      `it is still changing to ${pathName(running.to)}: wait for that with "skein swarm update ${flags}"`,
    ]);
  }
  if (running) return running;
  if (wireguard === from.wireguard && port === from.port) return undefined;

  const leavesWireguard = from.wireguard && !wireguard;
  const obstacles = [
    ...tx.list('node').flatMap((node) => obstacleOf(node) ?? []),
    ...(port === from.port ? [] : usersOfPort(tx, port)),
    ...(leavesWireguard ? networksWithoutEsp(tx) : []),
  ];
  if (obstacles.length > 0) throw refusal(obstacles);
  const hostMtu = smallestHostMtu(tx, wireguard);
  const hasOtherSizes = wireguard !== from.wireguard;
  return create(DataPathChangeSchema, {
    id: newObjectId(),
    from,
    to: { wireguard, port, mtu: hasOtherSizes ? (wireguard ? hostMtu : 0) : from.mtu },
    probeMtu: hasOtherSizes ? Math.min(hostMtu ?? ethernetMtu, ethernetMtu) : 0,
    probesEsp:
      leavesWireguard && tx.list('network').some(({ driverState }) => encrypted in (driverState?.options ?? {})),
  });
}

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
    const isUser = [...(endpoint?.ports ?? []), ...(endpoint?.scopedPorts ?? [])].some(
      ({ protocol, publishedPort }) => protocol === PortConfig_Protocol.UDP && publishedPort === port,
    );
    return isUser ? `service ${spec?.annotations?.name} publishes UDP ${port}: choose another port` : [];
  });
}

/** The nodes never learned that these networks have to be encrypted. */
function networksWithoutEsp(tx: ReadTransaction): string[] {
  return tx.list('network').flatMap(({ spec, driverState }) => {
    if (driverState?.name !== 'overlay' || encrypted in driverState.options) return [];
    if (!(encrypted in (spec?.driverConfig?.options ?? {}))) return [];
    return `network ${spec?.annotations?.name} would lose its encryption, because it was created for an earlier release of Skein: move its services to a new network with --opt encrypted, and remove it`;
  });
}
