/** The side of the task's node: runs a manager's command, and hangs up on it when the manager has gone. */
import { once } from 'node:events';
import type { Readable, Writable } from 'node:stream';
import { errorText, Limit, SkeinError } from '../../base/index.ts';
import type { Execs, ProcessStreams } from '../../runtime/container/index.ts';
import { type Channel, type NodeChannels, type Orders, requireManager } from '../../swarm/rpc/index.ts';
import { containerIdOf } from '../executor/index.ts';
import { execChannel, frames, lostExitCode, requestShape, sizeShape, startShape } from './protocol.ts';

/** Commands of managers at once on this node. */
export const maximumCommands = 64;

export interface ExecServerOptions extends Orders {
  readonly queries: Pick<NodeChannels, 'serve'>;
  readonly execs: Execs;
}

export function serveExecs({ queries, execs, mayOrder, logger }: ExecServerOptions): void {
  const commands = new Limit('the node', maximumCommands, 'commands of managers');
  queries.serve(execChannel, async (request, caller, channel) => {
    requireManager({ mayOrder, logger }, caller, 'run commands in tasks');
    const { taskId, ...spec } = requestShape.parse(request);
    using _place = commands.take();
    // The ID is a hash of the task's ID, so no request reaches a container that is not a task.
    const id = await execs.create(containerIdOf(taskId), { ...spec, Privileged: false });
    logger.info({ manager: caller.nodeId, task: taskId, exec: id }, 'a manager runs a command in a task');
    await run(execs, id, channel).finally(() =>
      execs.hangUp(id).catch((error: unknown) => logger.warn({ exec: id, err: error }, 'could not end a command')),
    );
  });
}

/** Ends with the channel. The manager closes it, because it may need long to read the last output. */
async function run(execs: Execs, id: string, channel: Channel): Promise<void> {
  await channel.send(frames.created);
  const { size } = await channel.expectJson(frames.start, startShape);
  const exitCode = (): number => {
    try {
      return execs.inspect(id).ExitCode ?? lostExitCode;
    } catch (error) {
      // The container was removed with the command in it.
      if (error instanceof SkeinError && error.code === 'NotFound') return lostExitCode;
      throw error;
    }
  };
  let streams: ProcessStreams;
  try {
    streams = await execs.start(id, size);
  } catch (error) {
    return await channel.sendJson(frames.exit, { code: exitCode(), error: errorText(error) });
  }
  const { stdin, stdout, stderr } = streams;
  const exited = new AbortController();
  const report = async (): Promise<void> => {
    await Promise.all([
      sendOutput(stdout, frames.stdout, channel),
      stderr && sendOutput(stderr, frames.stderr, channel),
    ]);
    await execs.waitForExit(id, channel.closed);
    exited.abort();
    await channel.sendJson(frames.exit, { code: exitCode() });
  };
  // The process may close its input at any time.
  stdin?.on('error', () => stdin.destroy());
  try {
    await Promise.all([
      report(),
      takeInput(execs, id, stdin, channel, AbortSignal.any([exited.signal, channel.closed])),
    ]);
  } finally {
    stdin?.end();
  }
}

/** Discards the rest when the channel has closed, so that a process that survives the hangup does not block. */
async function sendOutput(output: Readable, kind: number, channel: Channel): Promise<void> {
  for await (const chunk of output) {
    await channel.send(kind, chunk as Buffer).catch((error: unknown) => {
      if (!channel.closed.aborted) throw error;
    });
  }
}

/** @param ended aborts when nobody reads the input any longer. @throws the reason why the channel has closed. */
async function takeInput(
  execs: Execs,
  id: string,
  stdin: Writable | undefined,
  channel: Channel,
  ended: AbortSignal,
): Promise<never> {
  for (;;) {
    const { kind, payload } = await channel.receive();
    if (kind === frames.resize) {
      await execs.resize(id, sizeShape.parse(JSON.parse(payload.toString()))).catch((error: unknown) => {
        // The command may have just ended, and then it needs no size.
        if (error instanceof SkeinError && error.code === 'Unavailable') throw error;
      });
    } else if (kind === frames.stdin && stdin?.writable && !ended.aborted) {
      if (payload.length === 0) stdin.end();
      // The wait also ends when the process closes its input.
      else if (!stdin.write(payload)) await once(stdin, 'drain', { signal: ended }).catch(() => undefined);
    }
  }
}
