/**
 * Lets another node's engine answer a request. A manager asks the node of a task's container, and a worker asks a manager for a
 * service with a limited socket. docs/internals/protocols.md describes the channel.
 */
import { once } from 'node:events';
import { type IncomingMessage, request as sendRequest } from 'node:http';
import type { Duplex } from 'node:stream';
import * as z from 'zod';
import { errorText, hasFeature, ignoring, SkeinError, socketRoleOf } from '../base/index.ts';
import type { Task } from '../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../base/swarmkit/gen/types_pb.js';
import type { Caller } from '../swarm/rpc/index.ts';
import { containerIdOf } from '../tasks/executor/index.ts';
import { keyOf, type Role, roleShape } from './access/index.ts';
import { connectionOf, framedConnectionOf } from './relay-connection.ts';
import { remoteTask } from './remote-task.ts';
import type { Call, Engine, Reply, Route } from './types.ts';

const relayChannel = 'engine';
/** From the node that answers. One HTTP request follows: in frames if this has a payload, or else on the raw connection. */
const opened = 1;

/** Without a task, a worker asks. */
const requestShape = z.object({
  taskId: z.string().optional(),
  role: roleShape.optional(),
  framed: z.boolean().optional(),
});
type RelayRequest = z.output<typeof requestShape>;

const ofContainers = /^(GET \/containers\/:id\/(json|logs|stats|top|archive)|(HEAD|PUT) \/containers\/:id\/archive)$/;
const ofCluster = /^GET \/(services|tasks|nodes|networks|secrets|configs)\b/;

/** @param url as it came in. @returns undefined if this node answers itself. */
export async function relayed(
  engine: Engine,
  route: Route,
  call: Call,
  url: string,
  role: Role | undefined,
): Promise<Reply | undefined> {
  const task = ofContainers.test(keyOf(route)) ? remoteTask(engine, call.parameters.id ?? '') : undefined;
  if (task) return await askNode(engine, task, call, url, role);
  if (role?.Role !== 'read' || !ofCluster.test(keyOf(route))) return undefined;
  const { controlAvailable, localNodeState, remoteManagers } = engine.swarm.status();
  if (controlAvailable || localNodeState !== 'active') return undefined;
  const reasons: string[] = [];
  for (const { nodeId, address } of remoteManagers) {
    try {
      return await ask(engine, nodeId, { role }, call, url);
    } catch (error) {
      call.signal.throwIfAborted();
      reasons.push(`${address}: ${errorText(error)}`);
    }
  }
  throw new SkeinError('Unavailable', `no manager answers: ${reasons.join('; ')}`);
}

async function askNode(engine: Engine, task: Task, call: Call, url: string, role: Role | undefined): Promise<Reply> {
  const node = engine.swarm.control().store.view((tx) => tx.get('node', task.nodeId));
  const where = `the container ${call.parameters.id} is on ${node?.description?.hostname ?? task.nodeId}`;
  if (node === undefined || node.status?.state === NodeStatus_State.DOWN)
    throw new SkeinError('Unavailable', `${where}, which is down`);
  if (!hasFeature(node, 'engine-relay'))
    throw new SkeinError('NotFound', `No such container: ${where}, which has dockerd: run the command there`);
  return await ask(engine, node.id, { taskId: task.id, ...(role && { role }) }, call, url).catch((cause: unknown) => {
    throw new SkeinError('Unavailable', `${where}, which does not answer: ${errorText(cause)}`, { cause });
  });
}

async function ask({ nodes }: Engine, nodeId: string, request: RelayRequest, call: Call, url: string): Promise<Reply> {
  const isUpload = call.method === 'PUT';
  using failed = new DisposableStack();
  const channel = failed.use(
    await nodes.channels.open(
      nodeId,
      relayChannel,
      JSON.parse(JSON.stringify({ ...request, framed: isUpload })),
      call.signal,
    ),
  );
  await channel.expect(opened);
  const connection = isUpload ? framedConnectionOf(channel) : await connectionOf(channel);
  const { connection: _c, upgrade: _u, expect: _e, ...headers } = call.headers;
  const sent = sendRequest({ createConnection: () => connection, method: call.method, path: url, headers });
  // A later failure ends the answer's stream.
  sent.on('error', () => undefined);
  if (isUpload) call.body().pipe(sent);
  else sent.end();
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const kept = failed.move();
  response.once('close', () => kept.dispose());
  return { kind: 'forwarded', response };
}

/** The side of a connection that another node has opened. */
export interface Relayed {
  readonly nodeId: string;
  readonly role: Role | undefined;
  /** @throws SkeinError PermissionDenied for a request that the channel was not opened for. */
  readonly check: (route: Route, call: Call) => void;
}

export function serveRelays(engine: Engine, serve: (connection: Duplex, relayed: Relayed) => void): void {
  engine.nodes.channels.serve(relayChannel, async (request, caller, channel) => {
    const { taskId, role, framed } = requestShape.parse(request);
    if (taskId === undefined ? !hasSocket(engine, caller, role) : !engine.nodes.mayOrder(caller))
      throw new SkeinError('PermissionDenied', `node ${caller.nodeId} may not ask this node's engine`);
    const check = (route: Route, { parameters }: Call): void => {
      const found = () => ignoring(['NotFound'], () => engine.runtime.find(parameters.id ?? ''));
      const isMeant = taskId === undefined || [undefined, containerIdOf(taskId)].includes(found());
      if (!isMeant || !(taskId === undefined ? ofCluster : ofContainers).test(keyOf(route)))
        throw new SkeinError('PermissionDenied', `nodes do not pass on ${keyOf(route)}`);
    };
    await channel.send(opened, framed ? Buffer.from('framed') : undefined);
    serve(framed ? framedConnectionOf(channel) : await connectionOf(channel), { nodeId: caller.nodeId, role, check });
    if (!channel.closed.aborted) await once(channel.closed, 'abort');
  });
}

/** A worker learns about the cluster only as much as one of its tasks may. */
function hasSocket({ swarm }: Engine, { nodeId }: Caller, role: Role | undefined): boolean {
  if (role?.Role !== 'read') return false;
  const isGranted = ({ spec, status }: Task): boolean => {
    const granted = spec?.runtime.case === 'container' ? socketRoleOf(spec.runtime.value.labels) : undefined;
    return (status?.state ?? 0) <= TaskState.RUNNING && (granted === 'logs' || (granted === 'read' && !role.Logs));
  };
  return swarm.control().store.view((tx) => tx.tasksByNode(nodeId).some(isGranted));
}
