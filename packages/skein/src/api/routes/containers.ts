/** /containers: list, inspect, create, start, stop and other actions. */

import type { Writable } from 'node:stream';
import type * as api from '../../base/engine-api/index.ts';
import { jsonText, loadExisting, SkeinError } from '../../base/index.ts';
import { labelWarnings } from '../../base/labels/index.ts';
import { checkDataRootBind, givenMounts, signalNumber } from '../../runtime/container/index.ts';
import type { Filters, LogEntry, WaitCondition } from '../../runtime/container/types.ts';
import { rejectUnsupportedFields } from '../compatibility/reject.ts';
import { containerCreateBody } from '../convert/container-body.ts';
import { checkRestartPolicy } from '../convert/container-checks.ts';
import { standaloneCreate } from '../convert/container-create.ts';
import { parseDetachKeys } from '../detach-keys.ts';
import { invalid, unclassified, unsupportedError, withPrefix } from '../errors.ts';
import { parseFilters } from '../filters.ts';
import { isObject } from '../json.ts';
import { flagParameter, numberParameter, pathParameter } from '../parameters.ts';
import { failuresOf, isPrunable, pruneFilters, pruneOne, publishPrune, untilOf } from '../prune.ts';
import { empty, get, json, post, remove, stream } from '../reply.ts';
import { decodeBody, goInt, goString, goStruct } from '../schema.ts';
import { frame, outputFailure, outputType, write } from '../streams.ts';
import type { Call, Engine, Reply, Route } from '../types.ts';
import { api52 } from '../views/api-1.52.ts';
import { containerDetails, containerSummary, linkNames } from '../views/container.ts';
import { containerFilters, selectContainers } from '../views/container-filters.ts';
import { checkEndpoint, completeNetworkId } from './networks.ts';
import { joinSession } from './session.ts';

/** The arguments with which `docker top` calls ps by default. */
const defaultPsArguments = '-ef';
/** A start may have a body such as `{}` or `null`, as with dockerd. */
const emptyBodyBytes = 7;
/** Lists show annotations since this API version. */
const annotationsSince = 46;
const waitConditions: readonly WaitCondition[] = ['not-running', 'next-exit', 'removed'];

export function containerRoutes(engine: Engine): Route[] {
  const { runtime, standalone } = engine;
  /** Standalone containers are managed by `standalone/`. */
  const ownerOf = (id: string) => (standalone.has(id) ? standalone : runtime);
  const idOf = (call: Call): string => runtime.find(pathParameter(call, 'id'));
  /** A route for an action on one container that answers 204. */
  const act = (path: string, action: (id: string, call: Call) => Promise<void>): Route =>
    post(`/containers/:id/${path}`, async (call) => {
      await action(idOf(call), call);
      return empty(204);
    });
  return [
    get('/containers/json', async (call) => {
      const size = flagParameter(call, 'size');
      const limit = numberParameter(call, 'limit', unclassified);
      const existing = await runtime.list();
      const links = linkNames(existing);
      const shown = await selectContainers(engine, existing, {
        filters: parseFilters(call.query.get('filters'), containerFilters),
        all: flagParameter(call, 'all'),
        limit: limit !== undefined && limit > 0 ? limit : undefined,
      });
      const sized = size ? await loadExisting(shown, ({ Id }) => runtime.inspect(Id, { size })) : shown;
      return json(
        sized.map((container) =>
          containerSummary(engine, container, {
            size,
            links,
            health: call.apiVersion >= api52,
            annotations: call.apiVersion >= annotationsSince,
          }),
        ),
      );
    }),
    post('/containers/create', (call) => createContainer(engine, call)),
    get('/containers/:id/json', async (call) => {
      const id = idOf(call);
      await standalone.settled(id);
      const container = await runtime.inspect(id, { size: flagParameter(call, 'size') });
      return json(containerDetails(engine, container, call.apiVersion));
    }),
    get('/containers/:id/:alias/json', async (call) => {
      const name = `/${pathParameter(call, 'id')}/${pathParameter(call, 'alias')}`;
      const [target] = [...linkNames(await runtime.list())].find(([, names]) => names.includes(name)) ?? [];
      if (target === undefined) throw new SkeinError('NotFound', `No such container: ${name.slice(1)}`);
      return json(containerDetails(engine, await runtime.inspect(runtime.find(target)), call.apiVersion));
    }),
    get('/containers/:id/top', async (call) =>
      json(await runtime.top(idOf(call), call.query.get('ps_args') || defaultPsArguments)),
    ),
    act('start', (id, call) => {
      if (Number(call.headers['content-length']) > emptyBodyBytes)
        throw invalid(
          'starting container with non-empty request body was deprecated since API v1.22 and removed in v1.24',
        );
      if (call.query.get('checkpoint')) throw unsupportedError('Skein does not support checkpoints.');
      return startContainer(engine, id);
    }),
    act('stop', async (id, call) => ownerOf(id).stop(id, await stopOptions(call, 'cannot stop container:'))),
    act('restart', async (id, call) => {
      if (!standalone.has(id)) throw taskContainerError(id, '--force');
      return standalone.restart(id, await stopOptions(call, 'Cannot restart container'));
    }),
    post('/containers/:id/kill', async (call) => {
      await withPrefix(`cannot kill container: ${pathParameter(call, 'id')}`, () => {
        const id = idOf(call);
        return ownerOf(id).kill(id, call.query.get('signal') || 'SIGKILL');
      });
      return empty(204);
    }),
    act('pause', (id) => runtime.pause(id)),
    act('unpause', (id) => runtime.unpause(id)),
    act('rename', (id, call) => {
      const name = call.query.get('name') ?? '';
      if (name === '') throw invalid('Neither old nor new names may be empty');
      return ownerOf(id).rename(id, name);
    }),
    post('/containers/prune', async ({ query }) =>
      json(await pruneContainers(engine, parseFilters(query.get('filters'), pruneFilters))),
    ),
    post('/containers/:id/update', async (call) => {
      // dockerd reads the body before it looks for the container.
      const body = await call.json();
      return await update(engine, idOf(call), body, call);
    }),
    post('/containers/:id/resize', async (call) => {
      await runtime.resize(idOf(call), terminalSize(call));
      return empty(200);
    }),
    post('/containers/:id/wait', (call) => wait(engine, idOf(call), call)),
    post('/containers/:id/attach', (call) => attach(engine, idOf(call), call)),
    remove('/containers/:id', async (call) => {
      const id = idOf(call);
      // This asks to remove a link, and must not remove the container.
      if (flagParameter(call, 'link'))
        throw unclassified('Conflict, cannot remove the default link name of the container');
      const options = { force: flagParameter(call, 'force'), volumes: flagParameter(call, 'v') };
      await (standalone.has(id) ? standalone.remove(id, options) : runtime.remove(id, { force: options.force }));
      return empty(204);
    }),
  ];
}

async function createContainer(engine: Engine, call: Call): Promise<Reply<api.PostAnswer<'/containers/create'>>> {
  const { standalone, runtime } = engine;
  const body = await call.json();
  const outside = ['hostconfig', 'networkingconfig'];
  if (!isObject(body) || Object.keys(body).every((name) => outside.includes(name.toLowerCase()))) {
    throw invalid('config cannot be empty in order to create a container');
  }
  rejectUnsupportedFields('container create', body);
  const request = standaloneCreate(
    call.query.get('name') ?? '',
    decodeBody(containerCreateBody, body, 'ContainerCreate'),
    call.apiVersion,
  );
  // Such a container has run under dockerd. A limit would cut the log that it brings along.
  const isMigrated = call.query.get('migrated') === 'true';
  const mounts = isMigrated ? [] : givenMounts(request.hostConfig);
  for (const mount of mounts) checkDataRootBind(mount, engine.host.dataRoot);
  const ofData = await engine.nodes.standIns.check(mounts, call.signal);
  const ofLabels = labelWarnings('standalone', call.query.get('name') ?? '', request.config.Labels);
  const platform = call.query.get('platform') ?? '';
  if (platform !== '') await runtime.images.requirePlatform(request.config.Image, platform);
  const NetworkMode = completeNetworkId(engine, request.hostConfig.NetworkMode ?? 'default');
  const networks = new Map([...request.networks].map(([term, wanted]) => [completeNetworkId(engine, term), wanted]));
  for (const [term, wanted] of networks)
    await withPrefix(`invalid config for network ${term}`, () => checkEndpoint(engine, term, wanted));
  const Id = await standalone
    .create({ ...request, hostConfig: { ...request.hostConfig, NetworkMode }, networks, keepsWholeLog: isMigrated })
    .catch((error: unknown) => {
      // For status 404, a client would pull the image.
      const isReference = error instanceof SkeinError && error.message.startsWith('No such container');
      throw isReference ? invalid(error.message, error) : error;
    });
  return json({ Id, Warnings: [...runtime.limitWarnings(request.hostConfig), ...ofLabels, ...ofData] }, 201);
}

/** Removes stopped containers, also those of tasks that have ended. */
export async function pruneContainers(
  { runtime, standalone, logger, events }: Engine,
  filters: Filters,
): Promise<api.Pruned> {
  const until = untilOf(filters);
  const deleted: string[] = [];
  const failures: string[] = [];
  let space = 0;
  for (const { Id, State, Config, Created } of await runtime.list()) {
    const isStandalone = standalone.has(Id);
    const isIdle = !State.Running && !State.Restarting && State.Status !== 'removing';
    // A task's container that was created is about to start.
    if (
      !isIdle ||
      (!isStandalone && State.Status === 'created') ||
      !isPrunable(filters, Config.Labels, Date.parse(Created), until)
    )
      continue;
    const failed = await pruneOne(logger, Id, async () => {
      const { SizeRw = 0 } = await runtime.inspect(Id, { size: true });
      await (isStandalone ? standalone : runtime).remove(Id, { force: false, volumes: false });
      space += SizeRw;
      deleted.push(Id);
    });
    failures.push(...failed);
  }
  publishPrune(events, 'container', space);
  return {
    ContainersDeleted: deleted.length > 0 ? deleted : null,
    SpaceReclaimed: space,
    ...failuresOf(failures),
  };
}

/** @returns the error for an action that would bypass the container's service. */
function taskContainerError(id: string, flags: string): SkeinError {
  return new SkeinError('PermissionDenied', `container ${id} belongs to a task: use docker service update ${flags}`);
}

const updateBody = goStruct({
  BlkioWeight: goInt.optional(),
  CpuRealtimePeriod: goInt.optional(),
  CpuRealtimeRuntime: goInt.optional(),
  CpuShares: goInt.optional(),
  Memory: goInt.optional(),
  NanoCpus: goInt.optional(),
  CpuPeriod: goInt.optional(),
  CpuQuota: goInt.optional(),
  CpusetCpus: goString,
  CpusetMems: goString,
  MemoryReservation: goInt.optional(),
  MemorySwap: goInt.optional(),
  PidsLimit: goInt.optional(),
  RestartPolicy: goStruct({ Name: goString, MaximumRetryCount: goInt.default(0) }),
});

/** Older clients send a `PidsLimit` of 0 with every update. */
const pidsLimitSince = 40;

/** Values that are zero or empty stay unchanged, except for `PidsLimit` (moby container/container_unix.go: UpdateContainer). */
async function update(
  engine: Engine,
  id: string,
  body: unknown,
  call: Call,
): Promise<Reply<api.PostAnswer<'/containers/:id/update'>>> {
  const { runtime, standalone } = engine;
  if (!standalone.has(id)) throw taskContainerError(id, '--limit-cpu and --limit-memory');
  const container = await runtime.inspect(id);
  rejectUnsupportedFields('container update', body, containerDetails(engine, container, call.apiVersion).HostConfig);
  const { RestartPolicy, ...limits } = decodeBody(updateBody, body, 'UpdateConfig');
  // runc removes the limit for -1, and keeps it for 0.
  if (limits.PidsLimit === 0 && call.apiVersion >= pidsLimitSince) limits.PidsLimit = -1;
  const given = Object.entries(limits).filter(([, value]) => value !== undefined && value !== 0 && value !== '');
  const changes = Object.fromEntries(given);
  checkRestartPolicy(RestartPolicy);
  if (container.given.hostConfig.AutoRemove && !['', 'no'].includes(RestartPolicy.Name))
    throw new SkeinError(
      'Conflict',
      `Cannot update container ${id}: Restart policy cannot be updated because AutoRemove is enabled for the container`,
    );
  await standalone.update(id, { ...changes, ...(RestartPolicy.Name !== '' && { RestartPolicy }) });
  return json({ Warnings: runtime.limitWarnings(changes) });
}

/** A stopped container of a task can start only while its network still exists. */
async function startContainer({ runtime, standalone, networking }: Engine, id: string): Promise<void> {
  if (standalone.has(id)) return standalone.start(id);
  const { given, State } = await runtime.inspect(id);
  if (State.Running) throw new SkeinError('NotModified', `container ${id} is running`);
  if (given.networkNamespace !== '' && networking.container(id) === undefined) {
    throw new SkeinError(
      'Conflict',
      `cannot start container ${id}: its task has ended and its network is gone. The service starts a new container.`,
    );
  }
  await runtime.start(id);
}

/** `t` is in seconds; -1 waits forever. @param failure begins the error for an invalid signal. */
async function stopOptions(call: Call, failure: string): Promise<{ timeout?: number; signal?: string }> {
  const timeout = numberParameter(call, 't', unclassified);
  const signal = call.query.get('signal') ?? '';
  // A stop that fails must not switch off the restart policy.
  if (signal !== '') await withPrefix(`${failure} ${pathParameter(call, 'id')}`, () => signalNumber(signal), 'Unknown');
  return { ...(timeout !== undefined && { timeout }), ...(signal !== '' && { signal }) };
}

/** `h` and `w`, in characters. */
export function terminalSize(call: Call): { rows: number; columns: number } {
  const size = (name: string, what: string): number => {
    const text = call.query.get(name) ?? '';
    if (!/^-?\d+$/.test(text)) throw invalid(`invalid resize ${what} "${text}": invalid syntax`);
    if (Number(text) < 0 || Number(text) >= 2 ** 32)
      throw invalid(`invalid resize ${what} "${text}": value out of range`);
    return Number(text);
  };
  return { rows: size('h', 'height'), columns: size('w', 'width') };
}

/** The headers are sent at once to tell the client that the wait has begun. */
function wait({ runtime, standalone }: Engine, id: string, call: Call): Reply<never> {
  const word = call.query.get('condition') || 'not-running';
  const condition = waitConditions.find((each) => each === word);
  if (condition === undefined) throw invalid(`invalid condition: "${word}"`);
  return stream('application/json', async (response, signal) => {
    const { exitCode, error } = await runtime.wait(id, condition, signal);
    await standalone.released(id);
    if (signal.aborted) return;
    const exit: api.ContainerExit = { StatusCode: exitCode, Error: error === '' ? undefined : { Message: error } };
    response.write(`${jsonText(exit)}\n`);
  });
}

async function attach({ runtime }: Engine, id: string, call: Call): Promise<Reply> {
  const { Config, State } = await runtime.inspect(id);
  const name = pathParameter(call, 'id');
  if (State.Paused)
    throw new SkeinError('Conflict', `container ${name} is paused, unpause the container before attach`);
  if (State.Restarting)
    throw new SkeinError('Conflict', `container ${name} is restarting, wait until the container is running`);
  const stdin = flagParameter(call, 'stdin');
  const isRaw = Config.Tty;
  const wanted = { stdout: flagParameter(call, 'stdout'), stderr: flagParameter(call, 'stderr'), tty: isRaw, isRaw };
  const detachKeys = parseDetachKeys(call.query.get('detachKeys') ?? '', (keys) =>
    invalid(`Invalid detach keys (${keys}) provided`),
  );
  // Opened before the answer begins, so that errors have an HTTP status.
  const past = flagParameter(call, 'logs') ? runtime.logs(id, { ...wanted, follow: false, signal: call.signal }) : [];
  const isLive = flagParameter(call, 'stream');
  return {
    kind: 'hijack',
    contentType: outputType(isRaw, call.apiVersion),
    session: async (connection, signal) => {
      await replay(past, connection, isRaw, signal);
      runtime.publish(id, 'attach');
      if (!isLive) return;
      const streams = await runtime.attach(id, { stdin });
      const options = { ...wanted, stdin, detachKeys, keepsInput: !Config.StdinOnce };
      const isOver = await joinSession(streams, connection, options, signal);
      if (!isOver && isRaw) runtime.publish(id, 'detach');
    },
    failure: outputFailure('systemerr', { isRaw, prefix: 'Error attaching: ' }),
  };
}

/** Sends the output that the container printed before the client attached. */
async function replay(
  past: AsyncIterable<LogEntry> | Iterable<LogEntry>,
  target: Writable,
  isRaw: boolean,
  signal: AbortSignal,
): Promise<void> {
  for await (const { stream, line } of past) {
    if (!(await write(target, isRaw ? line : frame(stream, line), signal))) return;
  }
}
