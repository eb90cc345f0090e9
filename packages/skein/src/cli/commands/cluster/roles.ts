/** Which nodes become managers, which may go, and in which order they are upgraded. Pure. */
import type { SwarmNode } from '../../../base/engine-api/index.ts';
import { sshLabel } from '../../client/managers.ts';
import { program } from '../../program.ts';

export const wantedManagers = 3;
const oldestEtcd = '3.4';

export const nameOf = (node: SwarmNode): string => node.Description?.Hostname || (node.ID ?? '');
export const sshOf = (node: SwarmNode): string | undefined => node.Spec?.Labels?.[sshLabel] || undefined;
export const isManager = (node: SwarmNode): boolean => node.Spec?.Role === 'manager';
export const isReady = (node: SwarmNode): boolean => node.Status?.State === 'ready';
const isReachable = (node: SwarmNode): boolean => node.ManagerStatus?.Reachability === 'reachable';

export interface Candidate {
  readonly name: string;
  readonly isManager: boolean;
  /** Major and minor version. Empty if it is not known yet, and undefined if the host has none. */
  readonly etcd: string | undefined;
}

/** @returns the managers, and the workers of `skein cluster` that could become one. */
export function candidatesAmong(nodes: readonly SwarmNode[]): (Candidate & { readonly node: SwarmNode })[] {
  return nodes
    .filter((node) => isManager(node) || (sshOf(node) && isReady(node) && node.Spec?.Availability !== 'drain'))
    .map((node) => {
      const plugins = node.Description?.Engine?.Plugins?.map((plugin) => plugin.Name ?? '') ?? [];
      const version = plugins.flatMap((name) => /^etcd-(\d+\.\d+)/.exec(name)?.[1] ?? [])[0];
      const etcd = version ?? (plugins.includes('etcd') ? '' : undefined);
      return { name: nameOf(node), isManager: isManager(node), etcd, node };
    })
    .sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
}

function rank(version: string): number {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  return major * 1_000 + minor;
}

const hasEtcd = ({ etcd }: Candidate): boolean => etcd === '' || (etcd !== undefined && rank(etcd) >= rank(oldestEtcd));

/** @returns the workers that can join the managers: their etcd has the oldest manager's version, or the next one. */
function eligible<Each extends Candidate>(candidates: readonly Each[]): Each[] {
  const managers = candidates.filter((each) => each.isManager);
  if (!managers.every(hasEtcd)) return [];
  const ranks = managers.flatMap(({ etcd }) => (etcd ? [rank(etcd)] : []));
  const fits = ({ etcd }: Each): boolean =>
    !etcd || ranks.length === 0 || [0, 1].includes(rank(etcd) - Math.min(...ranks));
  return candidates.filter((each) => !each.isManager && hasEtcd(each) && fits(each));
}

/** @returns the workers that make three managers. None if there are too few, because two managers are worse than one. */
export function promotions<Each extends Candidate>(candidates: readonly Each[]): Each[] {
  const missing = wantedManagers - candidates.filter((each) => each.isManager).length;
  const workers = eligible(candidates);
  return missing > 0 && workers.length >= missing ? workers.slice(0, missing) : [];
}

/** @returns the first host with which two others can be managers, or else the first one. */
export function founderAmong<Each extends Candidate>(hosts: readonly Each[]): Each | undefined {
  const founding = (founder: Each) => hosts.map((each) => ({ ...each, isManager: each === founder }));
  return hosts.find((founder) => promotions(founding(founder)).length > 0) ?? hosts[0];
}

export function etcdObstacle(candidates: readonly Candidate[]): string {
  const versions = candidates.map(({ name, etcd }) => `${name} has ${etcd === undefined ? 'none' : etcd || 'one'}`);
  return `three managers need etcd ${oldestEtcd} or later, at most one minor version apart, but ${versions.join(', ')}. Put a fitting etcd into /usr/local/bin`;
}

/** @returns the worker that takes the place of a manager, so that the swarm keeps three, or its only one. */
export function successorOf(leaving: SwarmNode, nodes: readonly SwarmNode[]): SwarmNode | undefined {
  const others = nodes.filter((node) => isManager(node) && node !== leaving).length;
  // An interrupted run may have demoted it already.
  if (![0, wantedManagers - 1].includes(others)) return undefined;
  return eligible(candidatesAmong(nodes)).find(({ node }) => node !== leaving)?.node;
}

/** @returns why the swarm cannot do without this node. */
export function quorumObstacles(leaving: SwarmNode, nodes: readonly SwarmNode[]): string[] {
  if (!isManager(leaving)) return [];
  const rest = nodes.filter((node) => isManager(node) && node !== leaving);
  if (rest.length === 0)
    return successorOf(leaving, nodes)
      ? []
      : [`${nameOf(leaving)} is the only manager, and no other node can become one: add a host first`];
  const away = rest.filter((node) => !isReachable(node));
  if (away.length * 2 < rest.length) return [];
  return [`the other managers would have no quorum: first bring back or remove ${away.map(nameOf).join(', ')}`];
}

/** Managers come first, because they have to understand their workers. The leader is last among them, to save elections. */
export function upgradeOrder(nodes: readonly SwarmNode[]): SwarmNode[] {
  const place = (node: SwarmNode): number => (isManager(node) ? Number(node.ManagerStatus?.Leader === true) : 2);
  return nodes.toSorted((a, b) => place(a) - place(b) || nameOf(a).localeCompare(nameOf(b), 'en', { numeric: true }));
}

/** @returns what is wrong with a node, as the managers see it. */
export function problemOf(node: SwarmNode): string | undefined {
  const { State, Message } = node.Status ?? {};
  if (!isReady(node)) return `${nameOf(node)} is ${State}${Message ? ` (${Message})` : ''}`;
  if (Message === 'daemon is restarting') return `the daemon of ${nameOf(node)} is restarting`;
  if (isManager(node)) return isReachable(node) ? undefined : `the manager ${nameOf(node)} is not reachable`;
  return node.ManagerStatus ? `${nameOf(node)} is still a manager` : undefined;
}

export const addressObstacle = (node: SwarmNode): string =>
  `${nameOf(node)} has no ssh address: run "${program} node update --label-add ${sshLabel}=ssh://root@HOST ${node.ID}"`;
