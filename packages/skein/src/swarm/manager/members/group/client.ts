/** The calls with which a manager joins and leaves. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, Code, ConnectError, createClient } from '@connectrpc/connect';
import * as z from 'zod';
import { RpcError, retryMs } from '../../../../base/index.ts';
import { Managers } from '../../../../base/swarmkit/gen/managers_pb.js';
import { connectManager, managerRole, type NodeIdentity } from '../../../identity/index.ts';
import type { Invitation } from '../../../replication/index.ts';

/** Errors that another attempt may overcome: another manager is joining, or nobody leads for a moment. */
const temporary = ['Unavailable', 'Aborted', 'Unknown', 'Canceled', 'DeadlineExceeded'];
const connectTimeoutMs = 10_000;

const invitationShape = z.object({ incarnation: z.number(), managers: z.array(z.string()) });

export interface GroupCall {
  readonly identity: NodeIdentity;
  /** `host:port` of managers, tried in turn. */
  readonly addresses: readonly string[];
  readonly signal: AbortSignal;
}

/** The leader's answer to a manager that joins. */
export interface Welcome {
  readonly invitation: Invitation;
  readonly managers: readonly { readonly nodeId: string; readonly address: string }[];
  /** They encrypt the cluster's objects. */
  readonly dataKeys: readonly Uint8Array[];
  /** Locks the new manager's files; undefined without autolock. */
  readonly unlockKey: Uint8Array | undefined;
}

/** Asks the leader to add this manager. @throws RpcError of the last attempt. */
export async function requestInvitation(call: GroupCall, advertise: string): Promise<Welcome> {
  let failure: unknown = new RpcError(
    'Unavailable',
    `no manager ${call.addresses.length > 0 ? 'answers' : 'is known'}`,
  );
  for (let attempt = 0; !call.signal.aborted; attempt++) {
    const address = call.addresses[attempt % call.addresses.length];
    if (address === undefined) break;
    try {
      const join = (client: Client<typeof Managers>) =>
        client.join({ address: advertise, knowsTables: true }, { signal: call.signal });
      const { invitation, managers, dataKeys, unlockKey } = await ask(call, address, join);
      const lock = unlockKey.length > 0 ? unlockKey : undefined;
      return { invitation: invitationShape.parse(JSON.parse(invitation)), managers, dataKeys, unlockKey: lock };
    } catch (error) {
      if (call.signal.aborted) break;
      failure = error;
      if (!(error instanceof RpcError) || !temporary.includes(error.code)) break;
    }
    await sleep(retryMs.prompt, undefined, { signal: call.signal }).catch(() => {});
  }
  throw failure;
}

/** Asks the leader to remove this manager, once. */
export async function requestRemoval(call: GroupCall): Promise<void> {
  let failure: unknown = new RpcError('Unavailable', 'no other manager is known');
  for (const address of call.addresses) {
    try {
      await ask(call, address, (client) => client.leave({}, { signal: call.signal }));
      return;
    } catch (error) {
      failure = error;
      if (call.signal.aborted) break;
    }
  }
  throw failure;
}

async function ask<T>(
  { identity }: GroupCall,
  address: string,
  question: (client: Client<typeof Managers>) => Promise<T>,
): Promise<T> {
  const { rootCa, certificate, key } = identity.credentials;
  using connection = connectManager(address, { rootCa, serverName: managerRole, client: { certificate, key } });
  // A host that is off does not refuse the connection, and would use up the time for the other managers.
  const dialing = setTimeout(() => {
    if (!connection.isOpen) connection.abort(new ConnectError('no answer', Code.DeadlineExceeded));
  }, connectTimeoutMs);
  try {
    return await question(createClient(Managers, connection.transport));
  } catch (error) {
    throw connection.error(error);
  } finally {
    clearTimeout(dialing);
  }
}
