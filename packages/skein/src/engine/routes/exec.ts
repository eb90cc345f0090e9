/** Exec: create, start (attached or not), resize, inspect. */
import * as z from 'zod';
import { SkeinError } from '../../common/index.ts';
import type { TerminalSize } from '../../container/types.ts';
import { parseDetachKeys } from '../detach-keys.ts';
import { invalid } from '../errors.ts';
import { pathParameter } from '../parameters.ts';
import { empty, get, json, post } from '../reply.ts';
import { decodeBody, goBool, goInt, goString, goStrings, goStruct } from '../schema.ts';
import { outputFailure, outputType } from '../streams.ts';
import type { Call, Engine, Reply, Route } from '../types.ts';
import { terminalSize } from './containers.ts';
import { joinSession } from './session.ts';

/** Rows and columns. */
const consoleSize = z.array(goInt).optional();

const createBody = goStruct({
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

export function execRoutes({ runtime }: Engine): Route[] {
  const { execs } = runtime;
  return [
    post('/containers/:id/exec', async (call) => {
      const { ConsoleSize, ...options } = decodeBody(createBody, await call.json(), 'ExecCreateRequest');
      const size = sizeOf(ConsoleSize);
      const spec = { ...options, ...(size && { size }) };
      if (spec.Cmd.length === 0) throw invalid('No exec command specified');
      parseDetachKeys(spec.DetachKeys);
      const id = await execs.create(runtime.find(pathParameter(call, 'id')), spec);
      return json({ Id: id }, 201);
    }),
    post('/exec/:id/start', (call) => startExec(runtime, call)),
    post('/exec/:id/resize', async (call) => {
      await execs.resize(pathParameter(call, 'id'), terminalSize(call));
      return empty(200);
    }),
    get('/exec/:id/json', (call) => json(execs.inspect(pathParameter(call, 'id')))),
  ];
}

async function startExec(runtime: Engine['runtime'], call: Call): Promise<Reply> {
  const { execs } = runtime;
  const id = pathParameter(call, 'id');
  const body = decodeBody(startBody, await call.json(), 'ExecStartRequest');
  const exec = execs.inspect(id);
  if (exec.Running) throw new SkeinError('Conflict', `exec command ${id} is already running`);
  if (exec.ExitCode !== null) throw new SkeinError('Conflict', `exec command ${id} has already run`);
  // Only a client with a terminal has a size (moby api/server/router/container/exec.go).
  const size = body.Tty ? sizeOf(body.ConsoleSize) : undefined;
  if (body.Detach) {
    await execs.startDetached(id, size);
    return empty(200);
  }
  // The client decides about frames, whether the process has a terminal or not.
  const isRaw = body.Tty;
  const detachKeys = parseDetachKeys(exec.DetachKeys);
  const wanted = { stdout: exec.OpenStdout, stderr: exec.OpenStderr, tty: exec.ProcessConfig.tty, isRaw };
  return {
    kind: 'hijack',
    contentType: outputType(isRaw, call.apiVersion),
    session: async (connection, signal) => {
      const streams = await execs.start(id, size);
      const options = { ...wanted, stdin: exec.OpenStdin, detachKeys };
      if (!(await joinSession(streams, connection, options, signal))) {
        if (wanted.tty) runtime.publish(exec.ContainerID, 'exec_detach', { execID: exec.ID });
        return;
      }
      // Clients ask for the exit code when the connection ends. One without streams does not wait, as with dockerd.
      if (wanted.stdout || wanted.stderr || exec.OpenStdin) await execs.waitForExit(exec.ID, signal);
    },
    // As in dockerd, a failed start looks like output of the command.
    failure: outputFailure('stdout', { isRaw }),
  };
}

function sizeOf(size: readonly number[] | undefined): TerminalSize | undefined {
  const [rows = 0, columns = 0] = size ?? [];
  return rows > 0 && columns > 0 ? { rows, columns } : undefined;
}
