import { clone } from '@bufbuild/protobuf';
import type { ServiceImpl } from '@connectrpc/connect';
import { errorText, RpcError, SkeinError } from '../../../../base/index.ts';
import type { Managers } from '../../../../base/swarmkit/gen/managers_pb.js';
import { NodeSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../../../../base/swarmkit/gen/types_pb.js';
import type { ManagerKeys } from '../../../keys/index.ts';
import { callerOf } from '../../port/peer.ts';
import { unlockKeyOf } from '../unlock-key.ts';
import type { ManagerStatusesOptions } from './manager-statuses.ts';
import { notPromoted } from './requirements.ts';

export interface ManagersServiceOptions extends ManagerStatusesOptions {
  readonly keys: ManagerKeys;
}

/** @returns the service with which managers join and leave. Only the leader offers it. */
export function managersService(options: ManagersServiceOptions): ServiceImpl<typeof Managers> {
  const { replication, peers, own, keys, logger } = options;
  const { store } = replication;
  return {
    join: async ({ address, knowsTables }, { values, signal }) => {
      const { nodeId } = callerOf(values);
      const node = store.view((tx) => tx.get('node', nodeId));
      // A node that joins as a manager has no session before it is one. If it gives up, nothing may be left of it.
      const forget = () => {
        if (node !== undefined && node.description === undefined) store.update((tx) => tx.delete('node', nodeId));
      };
      if (node?.spec?.desiredRole !== NodeRole.MANAGER) throw notPromoted(nodeId);
      await peers.probe(nodeId, address, signal).catch((error: unknown) => {
        const text = `could not connect to prospective new cluster member using its advertised address: ${errorText(error)}`;
        forget();
        throw new RpcError('FailedPrecondition', text, { cause: error });
      });
      peers.learn(nodeId, address);
      const invitation = await replication.add(nodeId, signal, knowsTables).catch((error: unknown) => {
        if (error instanceof SkeinError && error.code === 'FailedPrecondition') forget();
        throw error;
      });
      logger.info({ node: nodeId, address }, 'a manager joins');
      const managers = invitation.managers.flatMap((id) => {
        const known = id === own.nodeId ? own.address : peers.addressOf(id);
        return known === undefined ? [] : [{ nodeId: id, address: known }];
      });
      const lock = store.view((tx) => tx.list('cluster').map(unlockKeyOf))[0];
      const unlockKey = lock?.isKnown ? lock.key : new Uint8Array();
      return { invitation: JSON.stringify(invitation), managers, dataKeys: [...keys.dataKeys], unlockKey };
    },
    leave: async (_request, { values, signal }) => {
      const { nodeId } = callerOf(values);
      if (nodeId === own.nodeId)
        throw new RpcError('FailedPrecondition', 'the leader has to transfer leadership first');
      if (replication.members().some((member) => member.nodeId === nodeId)) await replication.remove(nodeId, signal);
      store.update((tx) => {
        const stored = tx.get('node', nodeId);
        if (stored === undefined) return;
        // It gave up before its first session.
        if (stored.description === undefined) return tx.delete('node', nodeId);
        const node = clone(NodeSchema, stored);
        node.role = NodeRole.WORKER;
        if (node.spec) node.spec.desiredRole = NodeRole.WORKER;
        delete node.managerStatus;
        tx.update('node', node);
      });
      logger.info({ node: nodeId }, 'a manager left the swarm');
      return {};
    },
  };
}
