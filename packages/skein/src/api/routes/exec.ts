/** Exec in containers of this host and in tasks on any node: create, start (attached or not), resize, inspect. */
import * as z from 'zod';
import { SkeinError } from '../../base/index.ts';
import type { ExecCreate, Execs, TerminalSize } from '../../runtime/container/types.ts';
import { parseDetachKeys } from '../detach-keys.ts';
import { invalid } from '../errors.ts';
import { pathParameter } from '../parameters.ts';
import { remoteTask } from '../remote-task.ts';
import { empty, get, json, post } from '../reply.ts';
import { decodeBody, goBool, goInt, goString, goStrings, goStruct } from '../schema.ts';
import { frame, outputFailure, outputType } from '../streams.ts';
import type { Call, Engine, RawSession, Reply, Route } from '../types.ts';
import { terminalSize } from './containers.ts';
import { joinSession } from './session.ts';

/** Rows and columns. */
const consoleSize = z.array(goInt).optional();

export const createBody = goStruct({
  User: goString,
  Privileged: goBool,
  Tty: goBool,
  ConsoleSize: consoleSize,
  AttachStdin: goBool,
  AttachStdout: goBool,
  AttachStderr: goBool,
  DetachKeys: goString,
  Env: goStrings,
  WorkingDir: goString,
  Cmd: goStrings,
});

const startBody = goStruct({ Detach: goBool, Tty: goBool, ConsoleSize: consoleSize });

/** Interval of checking whether the client of a command in a task is still there. */
const probeMs = 1_000;

export function execRoutes(engine: Engine): Route[] {
  const { runtime, taskExecs } = engine;
  return [
    post('/containers/:id/exec', async (call) => {
      const spec = await specOf(call);
      const task = remoteTask(engine, pathParameter(call, 'id'));
      const id = task
        ? (await taskExecs.create(`${task.serviceId}.${task.slot}.${task.id}`, spec, call.signal)).id
        : await runtime.execs.create(runtime.find(pathParameter(call, 'id')), spec);
      return json({ Id: id }, 201);
    }),
    post('/skein/services/:id/exec', async (call) => {
      const { id, taskId, nodeId } = await taskExecs.create(pathParameter(call, 'id'), await specOf(call), call.signal);
      return json({ Id: id, TaskID: taskId, NodeID: nodeId }, 201);
    }),
    post('/exec/:id/start', (call) => startExec(engine, call)),
    post('/exec/:id/resize', async (call) => {
      await execsOf(engine, call).resize(pathParameter(call, 'id'), terminalSize(call));
      return empty(200);
    }),
    get('/exec/:id/json', (call) => json(execsOf(engine, call).inspect(pathParameter(call, 'id')))),
  ];
}

async function specOf(call: Call): Promise<ExecCreate> {
  const { ConsoleSize, ...options } = decodeBody(createBody, await call.json(), 'ExecOptions');
  const size = sizeOf(ConsoleSize);
  if (options.Cmd.length === 0) throw invalid('No exec command specified');
  parseDetachKeys(options.DetachKeys);
  return { ...options, ...(size && { size }) };
}

function execsOf({ runtime, taskExecs }: Engine, call: Call): Omit<Execs, 'create' | 'hangUp'> {
  return taskExecs.has(pathParameter(call, 'id')) ? taskExecs : runtime.execs;
}

async function startExec(engine: Engine, call: Call): Promise<Reply> {
  const { runtime, taskExecs } = engine;
  const execs = execsOf(engine, call);
  const id = pathParameter(call, 'id');
  const body = decodeBody(startBody, await call.json(), 'ExecStartRequest');
  const exec = execs.inspect(id);
  // dockerd answers an attached start before it looks, and `compose watch` relies on that.
  const requireNew = (): void => {
    if (exec.Running) throw new SkeinError('Conflict', `exec command ${id} is already running`);
    if (exec.ExitCode !== null) throw new SkeinError('Conflict', `exec command ${id} has already run`);
  };
  // Only a client with a terminal has a size (moby api/server/router/container/exec.go).
  const size = body.Tty ? sizeOf(body.ConsoleSize) : undefined;
  if (body.Detach) {
    requireNew();
    await execs.startDetached(id, size);
    return empty(200);
  }
  // The client decides about frames, whether the process has a terminal or not.
  const isRaw = body.Tty;
  const detachKeys = parseDetachKeys(exec.DetachKeys);
  const wanted = { stdout: exec.OpenStdout, stderr: exec.OpenStderr, tty: exec.ProcessConfig.tty, isRaw };
  const isInTask = execs === taskExecs;
  const session: RawSession = async (connection, signal) => {
    requireNew();
    const streams = await execs.start(id, size);
    using end = new DisposableStack();
    if (isInTask) {
      end.defer(() => taskExecs.leave(id));
      // A client that has gone looks like one whose input has ended, until something is written to it.
      const nothing = isRaw ? Buffer.alloc(0) : frame('stdout', Buffer.alloc(0));
      const probe = () => connection.writable && !connection.writableNeedDrain && connection.write(nothing);
      end.adopt(setInterval(probe, probeMs), clearInterval);
    }
    const options = { ...wanted, stdin: exec.OpenStdin, detachKeys };
    if (!(await joinSession(streams, connection, options, signal))) {
      if (wanted.tty && !isInTask) runtime.publish(exec.ContainerID, 'exec_detach', { execID: exec.ID });
      return;
    }
    // Clients ask for the exit code when the connection ends. One without streams does not wait, as with dockerd.
    if (wanted.stdout || wanted.stderr || exec.OpenStdin || isInTask) await execs.waitForExit(exec.ID, signal);
  };
  return {
    kind: 'hijack',
    contentType: outputType(isRaw, call.apiVersion),
    session,
    // As in dockerd, a failed start looks like output of the command.
    failure: outputFailure('stdout', { isRaw }),
  };
}

function sizeOf(size: readonly number[] | undefined): TerminalSize | undefined {
  const [rows = 0, columns = 0] = size ?? [];
  return rows > 0 && columns > 0 ? { rows, columns } : undefined;
}
