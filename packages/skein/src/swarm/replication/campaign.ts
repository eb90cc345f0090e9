/**
 * Makes this manager's etcd call an election now. etcd's client API cannot do that without a leader, so this sends the raft
 * message of a leadership transfer to its peer socket. Raft's rules for votes still apply, so no acknowledged write is at risk.
 */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import * as z from 'zod';

/** etcd raft/raftpb/raft.proto: the fields of Message, and MsgTimeoutNow. */
const field = { type: 1, to: 2, from: 3, term: 4 } as const;
const timeoutNow = 14n;
const versionShape = z.object({ etcdserver: z.string() });
const membersShape = z.array(z.object({ id: z.bigint(), name: z.string().optional() }));

/**
 * @param socket the member's peer socket.
 * @param term makes etcd ignore the message if another election has begun since. 0 applies to any term.
 * @throws Error if etcd does not accept the message.
 */
export async function campaign(socket: string, nodeId: string, term: bigint, signal: AbortSignal): Promise<void> {
  const members = await call(socket, { method: 'GET', path: '/members', signal });
  const id = memberId(members.body, nodeId);
  const values = { type: timeoutNow, to: id, from: id, term };
  const message = new BinaryWriter();
  for (const name of ['type', 'to', 'from', 'term'] as const)
    message.tag(field[name], WireType.Varint).uint64(values[name]);
  const { body } = await call(socket, { method: 'GET', path: '/version', signal });
  const { etcdserver: version } = versionShape.parse(JSON.parse(body));
  const headers = {
    'x-etcd-cluster-id': members.clusterId,
    'x-server-version': version,
    'x-min-cluster-version': version,
    'content-type': 'application/protobuf',
  };
  await call(socket, { method: 'POST', path: '/raft', headers, signal }, message.finish());
}

/** The IDs have 64 bits, which a number cannot hold. */
function memberId(members: string, nodeId: string): bigint {
  const exact = (key: string, value: unknown, context?: { source?: string }) =>
    key === 'id' ? BigInt(context?.source ?? 0) : value;
  const own = membersShape.parse(JSON.parse(members, exact)).find(({ name }) => name === nodeId);
  if (!own) throw new Error(`${nodeId} is not a member of its etcd`);
  return own.id;
}

async function call(
  socketPath: string,
  options: { method: string; path: string; headers?: Record<string, string>; signal: AbortSignal },
  sent?: Uint8Array,
): Promise<{ body: string; clusterId: string }> {
  const [response] = (await once(request({ ...options, socketPath, agent: false }).end(sent), 'response')) as [
    IncomingMessage,
  ];
  const body = await text(response);
  if ((response.statusCode ?? 0) >= 300)
    throw new Error(`etcd answered ${options.path} with ${response.statusCode}: ${body.trim()}`);
  return { body, clusterId: String(response.headers['x-etcd-cluster-id']) };
}
