/** The conditions for becoming a manager, and for ceasing to be one. */
import { hostname } from 'node:os';
import { featurePlugin, hasFeature, RpcError, SkeinError } from '../../../../base/index.ts';
import type { Node } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../../../../base/swarmkit/gen/types_pb.js';
import { etcdRelease, findEtcd, type ReplicationMember, releaseBefore36 } from '../../../replication/index.ts';

/** Skein's nodes list these among their engine plugins. The second one says that etcd is installed, and a third names its version. */
const managerPlugin = featurePlugin('manager');
const etcdPlugin = featurePlugin('etcd');
const versionPlugin = /^etcd-(\d+\.\d+(?:\.\d+)?)$/;
/** Metadata with which a Skein host requests its first certificate. */
const joining = {
  host: 'skein-host',
  etcd: 'skein-etcd',
  release: 'skein-etcd-release',
} as const;

/** @returns the engine plugins that say whether this host can be a manager. */
export function managerPlugins(): { readonly type: string; readonly name: string }[] {
  if (findEtcd() === undefined) return [managerPlugin];
  const release = etcdRelease();
  return [managerPlugin, etcdPlugin, ...(release ? [{ ...etcdPlugin, name: `etcd-${release}` }] : [])];
}

/** @returns the metadata that says whether this host can join as a manager. */
export function joinMetadata(): Record<string, string> {
  return {
    [joining.host]: hostname(),
    [joining.etcd]: findEtcd() === undefined ? 'no' : 'yes',
    [joining.release]: etcdRelease() ?? '',
  };
}

/** @throws SkeinError if the host that sent this metadata cannot be a manager. */
export function checkJoinMetadata(metadata: Headers, nodes: readonly Node[]): void {
  const host = metadata.get(joining.host);
  if (host === null) throw dockerdAsManager();
  if (metadata.get(joining.etcd) !== 'yes') throw noEtcd(host);
  checkEtcdVersion(host, metadata.get(joining.release) ?? '', nodes);
}

/**
 * etcd runs at the version of its oldest member. A new member may have that version or the next one.
 * If a version is unknown, etcd itself decides.
 * @throws SkeinError FailedPrecondition
 */
function checkEtcdVersion(host: string, version: string, nodes: readonly Node[]): void {
  const refusal = (other: string, remedy: string): SkeinError =>
    new SkeinError(
      'FailedPrecondition',
      `${host} has etcd ${version}, which cannot join managers with etcd ${other}: ${remedy}, or keep it a worker`,
    );
  const versions = nodes
    .filter(({ role, managerStatus }) => role === NodeRole.MANAGER && managerStatus)
    .map(etcdVersionOf);
  const [oldest] = versions.toSorted((a, b) => rank(a) - rank(b));
  if (oldest && [version, ...versions].every((each) => /^\d+\.\d+(\.\d+)?$/.test(each))) {
    const lead = rank(version) - rank(oldest);
    const minor = oldest.split('.', 2).join('.');
    if (lead !== 0 && lead !== 1) throw refusal(minor, `install etcd ${minor} there`);
  }
  const install = `install etcd ${releaseBefore36} or a later 3.5`;
  for (const other of versions) {
    if (isEarly35(other) && rank(version) > rank(other)) throw refusal(other, `${install} there, or on all managers`);
    if (isEarly35(version) && rank(other) > rank(version)) throw refusal(other, `${install} there`);
  }
}

const isEarly35 = (version: string): boolean =>
  version.startsWith('3.5.') && version.localeCompare(releaseBefore36, 'en', { numeric: true }) < 0;

function rank(version: string): number {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  return major * 1_000 + minor;
}

/** @returns '' if it is unknown. */
function etcdVersionOf({ description }: Node): string {
  const plugins = description?.engine?.plugins.filter(({ type }) => type === etcdPlugin.type) ?? [];
  const versions = plugins.flatMap(({ name }) => versionPlugin.exec(name)?.[1] ?? []);
  return versions.toSorted((a, b) => b.length - a.length)[0] ?? '';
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
