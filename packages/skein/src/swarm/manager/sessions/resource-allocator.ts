import { create } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import type { ServiceImpl } from '@connectrpc/connect';
import { type Clock, hasFeature, newObjectId, RpcError, rpcInvalid } from '../../../base/index.ts';
import { type Network, type Task, TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ResourceAllocator } from '../../../base/swarmkit/gen/resource_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, Store } from '../../store/types.ts';
import { AddressBook, isOverlay, networkName, permanentObstacle, type Quarantine } from '../addresses/index.ts';
import { isEnforced } from '../addresses/policy.ts';
import { isAlive, isAttachment, isWanted } from '../model/tasks.ts';
import { callerOf } from '../port/peer.ts';

/** Maximum number of attachments per node. Hosts run fewer containers. */
const maxAttachments = 1_024;

/** @returns the ResourceAllocator service: attachment tasks for standalone containers on attachable networks. */
export function resourceAllocator(
  store: Store,
  clock: Clock,
  quarantine?: Quarantine,
): ServiceImpl<typeof ResourceAllocator> {
  return {
    attachNetwork: ({ config, containerId }, { values }) => {
      const { nodeId } = callerOf(values);
      if (config === undefined) throw rpcInvalid('invalid argument');
      const attachmentId = newObjectId();
      store.update((transaction) => {
        const network = attachableNetwork(transaction, config.target);
        const node = transaction.get('node', nodeId);
        if (node && !hasFeature(node, 'policy') && isEnforced(transaction, network)) {
          const text = `network ${networkName(network)} has policy rules, which this node cannot enforce: run the container on a node with the managers' version of Skein and a kernel that accepts its BPF programs (see "skein info")`;
          throw new RpcError('FailedPrecondition', text);
        }
        // Nodes give out the addresses of other networks themselves.
        const addresses = isOverlay(network) ? config.addresses : [];
        if (isOverlay(network) && addresses.length === 0 && quarantine)
          requireRoom(transaction, new AddressBook(transaction, quarantine), network, containerId);
        for (const address of addresses) {
          const why = permanentObstacle(transaction, network, address);
          if (why !== '') {
            const text = `address ${address} of network ${networkName(network)} ${why}: choose another one`;
            throw new RpcError('FailedPrecondition', text);
          }
        }
        const attachments = transaction.tasksByNode(nodeId).filter(isAttachment);
        if (attachments.length >= maxAttachments) {
          throw new RpcError('ResourceExhausted', `node ${nodeId} has ${attachments.length} network attachments`);
        }
        const task = create(TaskSchema, {
          id: attachmentId,
          nodeId,
          spec: {
            runtime: { case: 'attachment', value: { containerId } },
            networks: [{ target: network.id, addresses, aliases: config.aliases }],
          },
          status: { state: TaskState.NEW, timestamp: timestampFromMs(clock.date()), message: 'created' },
          desiredState: TaskState.RUNNING,
        });
        transaction.create('task', task);
      });
      return { attachmentId };
    },
    detachNetwork: ({ attachmentId }, { values }) => {
      const { nodeId } = callerOf(values);
      if (attachmentId === '') throw rpcInvalid('invalid argument');
      store.update((transaction) => {
        const task = transaction.get('task', attachmentId);
        if (task === undefined || !isAttachment(task)) {
          throw new RpcError('NotFound', `attachment ${attachmentId} not found`);
        }
        if (task.nodeId !== nodeId) {
          throw new RpcError('PermissionDenied', `attachment ${attachmentId} doesn't belong to this node`);
        }
        transaction.delete('task', attachmentId);
      });
      return {};
    },
  };
}

/** The container would wait in vain, and its node would not learn why. An address that is about to be free is worth the wait. */
function requireRoom(tx: ReadTransaction, book: AddressBook, network: Network, containerId: string): void {
  if (!network.ipam?.configs.length || book.free(network) > 0n) return;
  const isLeaving = (task: Task): boolean =>
    isAlive(task) &&
    task.networks.some((each) => each.network?.id === network.id) &&
    (!isWanted(task) ||
      (task.spec?.runtime.case === 'attachment' && task.spec.runtime.value.containerId === containerId));
  if (tx.list('task').some(isLeaving)) return;
  const remedy = `add a subnet with "skein network update --subnet-add SUBNET ${networkName(network)}"`;
  throw new RpcError('ResourceExhausted', `${book.describeFull(network)}: ${remedy}`);
}

function attachableNetwork(transaction: ReadTransaction, target: string): Network {
  const network = transaction.get('network', target) ?? transaction.findByName('network', target);
  if (network === undefined) throw new RpcError('NotFound', `network ${target} not found`);
  if (network.spec?.attachable !== true) {
    throw new RpcError('PermissionDenied', `network ${target} not manually attachable`);
  }
  return network;
}
