/** The conditions for becoming a manager, and for ceasing to be one. */
import { hostname } from 'node:os';
import { featurePlugin, hasFeature, RpcError, SkeinError } from '../../../base/index.ts';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../../../base/swarmkit/gen/types_pb.js';
import { etcdVersion, findEtcd, type ReplicationMember } from '../../replication/index.ts';

/** Skein's nodes list these among their engine plugins. The second one says that etcd is installed, and a third one names its version. */
const managerPlugin = featurePlugin('manager');
const etcdPlugin = featurePlugin('etcd');
const versionPlugin = /^etcd-(\d+\.\d+)$/;
/** Metadata with which a Skein host requests its first certificate. */
const joining = { host: 'skein-host', etcd: 'skein-etcd', version: 'skein-etcd-version' } as const;

/** @returns the engine plugins that say whether this host can be a manager. */
export function managerPlugins(): { readonly type: string; readonly name: string }[] {
  if (findEtcd() === undefined) return [managerPlugin];
  const version = etcdVersion();
  return [managerPlugin, etcdPlugin, ...(version ? [{ ...etcdPlugin, name: `etcd-${version}` }] : [])];
}

/** @returns the metadata that says whether this host can join as a manager. */
export function joinMetadata(): Record<string, string> {
  return {
    [joining.host]: hostname(),
    [joining.etcd]: findEtcd() === undefined ? 'no' : 'yes',
    [joining.version]: etcdVersion() ?? '',
  };
}

/** @throws SkeinError if the host that sent this metadata cannot be a manager. */
export function checkJoinMetadata(metadata: Headers, nodes: readonly Node[]): void {
  const host = metadata.get(joining.host);
  if (host === null) throw dockerdAsManager();
  if (metadata.get(joining.etcd) !== 'yes') throw noEtcd(host);
  checkEtcdVersion(host, metadata.get(joining.version) ?? '', nodes);
}

/**
 * etcd runs at the version of its oldest member. A new member may have that version or the next one. Nodes of earlier
 * releases do not tell theirs, and then etcd itself decides.
 * @throws SkeinError FailedPrecondition
 */
function checkEtcdVersion(host: string, version: string, nodes: readonly Node[]): void {
  const versions = nodes
    .filter(({ role, managerStatus }) => role === NodeRole.MANAGER && managerStatus)
    .map(etcdVersionOf);
  const [oldest] = versions.toSorted((a, b) => rank(a) - rank(b));
  if (!oldest || ![version, ...versions].every((each) => /^\d+\.\d+$/.test(each))) return;
  const lead = rank(version) - rank(oldest);
  if (lead === 0 || lead === 1) return;
  throw new SkeinError(
    'FailedPrecondition',
    `${host} has etcd ${version}, which cannot join managers with etcd ${oldest}: install etcd ${oldest} there, or keep it a worker`,
  );
}

function rank(version: string): number {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  return major * 1_000 + minor;
}

/** @returns '' if it is unknown. */
function etcdVersionOf({ description }: Node): string {
  const plugins = description?.engine?.plugins.filter(({ type }) => type === etcdPlugin.type) ?? [];
  return plugins.flatMap(({ name }) => versionPlugin.exec(name)?.[1] ?? [])[0] ?? '';
}

/** @returns false for a dockerd. */
export const runsSkein = (node: Node): boolean => hasFeature(node, 'manager');

/** @throws SkeinError if the node cannot be a manager. */
export function checkCanManage(node: Node, nodes: readonly Node[]): void {
  if (!runsSkein(node)) throw dockerdAsManager();
  const host = node.description?.hostname ?? node.id;
  if (!hasFeature(node, 'etcd')) throw noEtcd(host);
  checkEtcdVersion(host, etcdVersionOf(node), nodes);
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
