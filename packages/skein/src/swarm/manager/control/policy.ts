/** Checks the policy labels of services and networks. Only changes are checked: earlier releases stored any label. */

import { type Feature, hasFeature, printable, RpcError, rpcInvalid } from '../../../base/index.ts';
import { skeinLabels } from '../../../base/labels/index.ts';
import {
  egressLabel,
  fromLabel,
  isPolicyLabel,
  type Labels,
  modeLabel,
  readLabels,
} from '../../../base/policy/index.ts';
import type { Network, Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { containerOf } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import {
  enforcesEgress,
  enforcesFrom,
  isEnforced,
  labelsOf,
  nameOf,
  networkIdsOf,
  rulesOf,
} from '../addresses/policy.ts';
import { isDown, isOnNode, isWanted } from '../model/tasks.ts';

const shownMembers = 5;

/** Call it before the store has `service`. @throws RpcError InvalidArgument or FailedPrecondition */
export function checkServicePolicy(tx: ReadTransaction, service: Service, before: Service | undefined): void {
  const name = nameOf(service);
  // A rollback returns to labels that were stored before.
  const isRollback =
    before?.previousSpec !== undefined && service.specVersion?.index === before.previousSpecVersion?.index;
  const known = isRollback ? service : before;
  const changed = checkLabels('service', service, known);
  const [misplaced] = changedKeys(containerLabels(service), containerLabels(known));
  if (misplaced !== undefined)
    throw rpcInvalid(
      `service ${name}: ${printable(misplaced)} has no effect as a container label: use --label, or deploy.labels in a stack file`,
    );
  const { from, egress } = rulesOf(service);
  if (from === undefined && egress === undefined) return;
  const networks = networkIdsOf(service).flatMap((id) => tx.get('network', id) ?? []);
  for (const network of networks) {
    if (!changed && networkIdsOf(known).includes(network.id)) continue;
    const obstacle = driverObstacle(network) ?? (from && broadcastObstacle(network));
    if (obstacle !== undefined)
      throw rpcInvalid(
        `service ${name} cannot have policy labels, because its network ${nameOf(network)} ${obstacle}: remove the labels or the network`,
      );
  }
  if (enforcesFrom(service)) for (const network of networks) checkMembers(tx, network);
  if (enforcesEgress(service) && !enforcesEgress(before))
    refuseUnable(tx, tx.tasksByService(service.id), 'egress', `${egressLabel} of service ${name}`);
}

/** @throws RpcError InvalidArgument */
export function checkNetworkPolicy(network: Network, before?: Network): void {
  if (!checkLabels('network', network, before) || rulesOf(network).from === undefined) return;
  const obstacle = network.spec?.ingress
    ? 'carries published ports, which stay public'
    : (driverObstacle(network) ?? broadcastObstacle(network));
  if (obstacle !== undefined)
    throw rpcInvalid(`network ${nameOf(network)} cannot have policy labels, because it ${obstacle}: remove them`);
}

/** @returns whether a policy label is new or has a new value. */
function checkLabels(
  kind: 'service' | 'network',
  object: Service | Network,
  before: typeof object | undefined,
): boolean {
  const changed = changedKeys(labelsOf(object), labelsOf(before));
  const [mode, formerMode] = [labelsOf(object)[modeLabel], labelsOf(before)[modeLabel]];
  // An invalid rule has no effect, so the order to enforce it must not succeed.
  const checked = mode !== formerMode && mode !== 'audit' ? [...changed, fromLabel, egressLabel] : changed;
  const problem = readLabels(kind, nameOf(object), labelsOf(object)).problems.find(({ key }) => checked.includes(key));
  if (problem !== undefined) throw rpcInvalid(`${kind} ${nameOf(object)}: ${problem.message}`);
  // Removing `mode: audit` enforces the labels beside it.
  return changed.length > 0 || mode !== formerMode;
}

function changedKeys(labels: Labels, before: Labels): string[] {
  return Object.keys(labels).filter((key) => isPolicyLabel(key) && labels[key] !== before[key]);
}

const containerLabels = (service: Service | undefined): Labels => containerOf(service?.spec)?.labels ?? {};

function driverObstacle({ spec }: Network): string | undefined {
  const driver = spec?.driverConfig?.name || 'overlay';
  return driver === 'overlay' ? undefined : `has the driver ${driver}, and only overlay networks enforce rules`;
}

function broadcastObstacle(network: Network): string | undefined {
  return labelsOf(network)[skeinLabels.broadcast.key] === 'true'
    ? 'has skein.broadcast=true, which lets members use any address'
    : undefined;
}

/**
 * Enforcement would cut off the members on nodes without policy, and leave them open to each other.
 * @throws RpcError FailedPrecondition with their names.
 */
export function checkMembers(tx: ReadTransaction, stored: Network): void {
  if (isEnforced(tx, stored)) return;
  const members = tx.list('task').filter(({ networks }) => networks.some(({ network }) => network?.id === stored.id));
  refuseUnable(tx, members, 'policy', `${fromLabel} on network ${nameOf(stored)}`);
}

function refuseUnable(tx: ReadTransaction, tasks: readonly Task[], feature: Feature, what: string): void {
  const unable = tasks.flatMap((task) => {
    const node = tx.get('node', task.nodeId);
    if (node === undefined || hasFeature(node, feature) || !isOnNode(task)) return [];
    if (!isWanted(task) && isDown(node)) return [];
    return [`${memberName(task)} on ${node.description?.hostname || node.id}`];
  });
  if (unable.length === 0) return;
  const more = unable.length > shownMembers ? ` and ${unable.length - shownMembers} more` : '';
  throw new RpcError(
    'FailedPrecondition',
    `cannot enforce ${what}, because some nodes do not support it: ${unable.sort().slice(0, shownMembers).join(', ')}${more}. ` +
      `They need this version of Skein, and a kernel that accepts its BPF programs (see "skein info" there). Move these containers, or set ${modeLabel}=audit`,
  );
}

function memberName({ spec, serviceAnnotations, slot }: Task): string {
  if (spec?.runtime.case === 'attachment') return `container ${spec.runtime.value.containerId.slice(0, 12)}`;
  return `${serviceAnnotations?.name}${slot > 0n ? `.${slot}` : ''}`;
}
