/** The side of the task's node: connects a manager with a task, or sends it the task's packets. */
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { PacketSocket } from '@skein/netlink';
import { Limit, SkeinError } from '../../base/index.ts';
import { type Caller, type Channel, type NodeChannels, type Orders, requireManager } from '../../swarm/rpc/index.ts';
import { onEthernetOnce } from './filter.ts';
import { connectTask, isRunning, type LocalTasks, namespaceOf } from './local-tasks.ts';
import { packetBlock } from './pcapng.ts';
import { captureChannel, captureShape, connectChannel, connectShape, frames } from './protocol.ts';
import { relay } from './relay.ts';

/** With the commands of `service exec`, these leave room for questions among the 256 connections of nodes. */
const maximum = { connections: 128, captures: 32 } as const;
/** The kernel keeps twice this for a capture, and counts what does not fit. */
const bufferBytes = 2 * 1024 * 1024;
/** Read in one go, so that a flood leaves the daemon time for its other work. */
const batch = { bytes: 256 * 1024, packets: 256 } as const;
const pollMs = 10;
const dropsMs = 1_000;

export interface ReachServerOptions extends LocalTasks, Orders {
  readonly queries: Pick<NodeChannels, 'serve'>;
}

export function serveReach({ queries, mayOrder, logger, ...tasks }: ReachServerOptions): void {
  const connections = new Limit('the node', maximum.connections, 'forwarded connections');
  const captures = new Limit('the node', maximum.captures, 'captured tasks');
  const admit = (caller: Caller, limit: Limit): Disposable => {
    requireManager({ mayOrder, logger }, caller, 'reach into tasks');
    return limit.take();
  };

  queries.serve(connectChannel, async (request, caller, channel) => {
    using _place = admit(caller, connections);
    const { taskId, port } = connectShape.parse(request);
    const socket = await connectTask(tasks, taskId, port, channel.closed);
    logger.debug({ manager: caller.nodeId, task: taskId, port }, 'a manager connects to a task');
    await Promise.all([channel.send(frames.opened), relay(channel, socket, 'node')]);
  });

  queries.serve(captureChannel, async (request, caller, channel) => {
    using _place = admit(caller, captures);
    const { taskId, filter, snapshot } = captureShape.parse(request);
    using socket = await openCapture(tasks, taskId, { filter: onEthernetOnce(filter), snapLength: snapshot });
    logger.info({ manager: caller.nodeId, task: taskId }, "a manager captures a task's packets");
    await channel.send(frames.opened);
    let isWanted = true;
    const listen = async (): Promise<never> => {
      for (;;) if ((await channel.receive()).kind === frames.end) isWanted = false;
    };
    await Promise.all([listen(), sendPackets(socket, channel, () => isWanted && isRunning(tasks, taskId))]);
  });
}

/** The task's own links have all its packets, also those that the fast path takes past the bridge. */
async function openCapture(
  tasks: LocalTasks,
  taskId: string,
  options: Parameters<typeof PacketSocket.open>[2],
): Promise<PacketSocket> {
  using namespace = await namespaceOf(tasks, taskId);
  if (namespace) return PacketSocket.open(namespace, 'any', { ...options, bufferBytes });
  throw new SkeinError('FailedPrecondition', "the task uses the host's network: run tcpdump on that host");
}

async function sendPackets(socket: PacketSocket, channel: Channel, goesOn: () => boolean): Promise<void> {
  let reported = { dropped: 0, at: 0 };
  for (let isOver = false; ;) {
    if (!isOver && !goesOn()) {
      isOver = true;
      socket.stop();
    }
    const blocks = readBatch(socket);
    if (blocks.length > 0) await channel.send(frames.data, blocks);
    const isLast = isOver && blocks.length === 0;
    if ((isLast || performance.now() - reported.at >= dropsMs) && socket.dropped > reported.dropped) {
      reported = { dropped: socket.dropped, at: performance.now() };
      await channel.sendJson(frames.drops, { dropped: reported.dropped });
    }
    if (isLast) return await channel.send(frames.done);
    await (blocks.length > 0 ? setImmediate() : sleep(pollMs));
    channel.closed.throwIfAborted();
  }
}

function readBatch(socket: PacketSocket): Buffer {
  const blocks: Buffer[] = [];
  for (let bytes = 0; bytes < batch.bytes && blocks.length < batch.packets;) {
    const [frame] = socket.drain(1);
    if (frame === undefined) break;
    blocks.push(packetBlock(frame));
    bytes += frame.data.length;
  }
  return Buffer.concat(blocks);
}
