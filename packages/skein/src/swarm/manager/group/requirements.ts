/** Who may become a manager, and who may stop being one. */
import { hostname } from 'node:os';
import { RpcError, SkeinError } from '../../../common/index.ts';
import type { Node } from '../../gen/objects_pb.js';
import { findEtcd, type ReplicationMember } from '../../replication/index.ts';

/** Skein's nodes list these among their engine plugins. The second one says that etcd is installed. */
const managerPlugin = { type: 'Skein', name: 'manager' } as const;
const etcdPlugin = { type: 'Skein', name: 'etcd' } as const;
/** Metadata with which a Skein host requests its first certificate. */
const joining = { host: 'skein-host', etcd: 'skein-etcd' } as const;

/** @returns the engine plugins that say whether this host can be a manager. */
export function managerPlugins(): { readonly type: string; readonly name: string }[] {
  return findEtcd() === undefined ? [managerPlugin] : [managerPlugin, etcdPlugin];
}

/** @returns the metadata that says whether this host can join as a manager. */
export function joinMetadata(): Record<string, string> {
  return { [joining.host]: hostname(), [joining.etcd]: findEtcd() === undefined ? 'no' : 'yes' };
}

/** @throws SkeinError if the host that sent this metadata cannot be a manager. */
export function checkJoinMetadata(metadata: Headers): void {
  const host = metadata.get(joining.host);
  if (host === null) throw dockerdAsManager();
  if (metadata.get(joining.etcd) !== 'yes') throw noEtcd(host);
}

function hasPlugin({ description }: Node, { type, name }: typeof managerPlugin | typeof etcdPlugin): boolean {
  return description?.engine?.plugins.some((plugin) => plugin.type === type && plugin.name === name) ?? false;
}

/** @returns false for a dockerd. */
export const runsSkein = (node: Node): boolean => hasPlugin(node, managerPlugin);

/** @throws SkeinError if the node cannot be a manager. */
export function checkCanManage(node: Node): void {
  if (!runsSkein(node)) throw dockerdAsManager();
  if (!hasPlugin(node, etcdPlugin)) throw noEtcd(node.description?.hostname ?? node.id);
}

const noEtcd = (host: string): SkeinError =>
  new SkeinError(
    'FailedPrecondition',
    `several managers need etcd, which ${host} does not have: install etcd-server there, and switch its own service off`,
  );

const promoteFirst = 'is not meant to be a manager: promote it first';
export const notPromoted = (nodeId: string): RpcError =>
  new RpcError('FailedPrecondition', `node ${nodeId} ${promoteFirst}`);
export const isNotPromoted = (error: unknown): boolean =>
  error instanceof RpcError && error.description.endsWith(promoteFirst);

const dockerdAsManager = (): RpcError =>
  new RpcError(
    'FailedPrecondition',
    'the managers of this swarm run Skein: a dockerd joins as a worker, with the token of "docker swarm join-token worker"',
  );

/** @returns whether a majority of the remaining managers is reachable (swarmkit raft.go: CanRemoveMember). */
export function canLoseManager(members: readonly ReplicationMember[], nodeId: string): boolean {
  const rest = members.filter((member) => member.nodeId !== nodeId);
  return rest.filter(({ reachable }) => reachable).length * 2 > rest.length;
}
