import { clone, create } from '@bufbuild/protobuf';
import { timestampFromMs, timestampMs } from '@bufbuild/protobuf/wkt';
import { hasFeature, RpcError } from '../../../base/index.ts';
import { type Cluster, ClusterSchema, type Node, NodeSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { type NodeSpec, NodeSpec_Membership, NodeSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import { BlacklistedCertificateSchema, NodeRole, NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import { type ReplicationMember, tooOldToManage } from '../../replication/index.ts';
import { hasTables, type ReadTransaction, type WriteTransaction } from '../../store/index.ts';
import { dropForgottenNodes } from '../data/roll-call.ts';
import { giveUpDrain, runningDrain, storeDrain } from '../goals/drain/index.ts';
import { orphanTasks } from '../goals/index.ts';
import { issuedDates } from '../members/ca/index.ts';
import { canLoseManager, checkCanManage } from '../members/group/requirements.ts';
import { find, get, startFrom } from './lookup.ts';
import type { ControlOptions } from './options.ts';
import type { Control } from './types.ts';

/**
 * How long a removed node stays listed after its certificate has expired (swarmkit manager/controlapi:
 * expiredCertGrace).
 */
const expiredCertificateGraceMs = 24 * 3_600_000 * 7;
const nodeDeletedMessage = 'Task belonged to a node that has been deleted';

export function nodeControl({
  store,
  members = () => [],
  now = Date.now,
}: ControlOptions): Pick<Control, 'findNode' | 'updateNode' | 'removeNode' | 'removeForgottenNode'> {
  return {
    findNode: (reference) => store.view((tx) => find(tx, 'node', reference)),
    updateNode: (id, version, spec) =>
      store.update((tx) => {
        const node = clone(NodeSchema, get(tx, 'node', id));
        checkRoleChange(tx, node, spec, members());
        startFrom(node, version);
        const drain = runningDrain(tx, id);
        if (drain && spec.availability !== node.spec?.availability)
          giveUpDrain(tx, drain, "the node's availability was changed", false);
        node.spec = clone(NodeSpecSchema, spec);
        node.spec.membership = node.spec.membership || NodeSpec_Membership.ACCEPTED;
        tx.update('node', node);
        return node;
      }),
    removeNode: (id, force) =>
      store.update((tx) => {
        const node = get(tx, 'node', id);
        if (node.spec?.desiredRole === NodeRole.MANAGER)
          throw new RpcError(
            'FailedPrecondition',
            `node ${id} is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal`,
          );
        if (!force && node.status?.state === NodeStatus_State.READY)
          throw new RpcError('FailedPrecondition', `node ${id} is not down and can't be removed`);
        shutOut(tx, node, now());
        orphanTasks(tx, id, nodeDeletedMessage, now());
        storeDrain(tx, id);
        tx.delete('node', id);
      }),
    removeForgottenNode: (reference) =>
      store.update((tx) => {
        const ids = dropForgottenNodes(tx, reference);
        for (const id of ids) shutOut(tx, create(NodeSchema, { id }), now());
        return ids.length > 0;
      }),
  };
}

function shutOut(tx: WriteTransaction, node: Node, now: number): void {
  for (const stored of tx.list('cluster')) {
    const cluster = clone(ClusterSchema, stored);
    blacklist(cluster, node, now);
    cluster.exposedLamportTime = cluster.encryptionKeyLamportClock;
    tx.update('cluster', cluster);
  }
}

/** The checks of swarmkit (manager/controlapi/node.go: UpdateNode), and Skein's own for a new manager. */
function checkRoleChange(tx: ReadTransaction, node: Node, spec: NodeSpec, members: readonly ReplicationMember[]): void {
  const [before, after] = [node.spec?.desiredRole ?? NodeRole.WORKER, spec.desiredRole];
  if (before === after) return;
  if (after === NodeRole.MANAGER) {
    checkCanManage(node, tx.list('node'));
    if (hasTables(tx) && !hasFeature(node, 'tables')) throw tooOldToManage(node.description?.hostname ?? node.id);
    return;
  }
  const managers = tx.list('node').filter(({ role }) => role === NodeRole.MANAGER);
  if (managers.length === 1 && managers[0]?.id === node.id)
    throw new RpcError('FailedPrecondition', 'attempting to demote the last manager of the swarm');
  if (members.some(({ nodeId }) => nodeId === node.id) && !canLoseManager(members, node.id))
    throw new RpcError(
      'FailedPrecondition',
      "can't remove member from the raft: this would result in a loss of quorum",
    );
}

/** A removed node's certificate is valid until it expires. Until then the node is listed here and refused. */
function blacklist(cluster: Cluster, node: Node, now: number): void {
  const dates = issuedDates(node);
  cluster.blacklistedCertificates[node.id] = create(BlacklistedCertificateSchema, {
    ...(dates && { expiry: timestampFromMs(dates.notAfter) }),
  });
  if (dates === undefined) return;
  // The clock may be ahead. So a date has only passed if it also had when this node's certificate was signed.
  const passed = Math.min(now, dates.notBefore) - expiredCertificateGraceMs;
  for (const [id, { expiry }] of Object.entries(cluster.blacklistedCertificates))
    if (expiry && timestampMs(expiry) < passed) delete cluster.blacklistedCertificates[id];
}
