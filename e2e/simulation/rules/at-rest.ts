/** Soon after the faults have ended, everything matches the specs, and nothing has leaked. */
import type { Node, Service, Task } from '../../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import {
  ManagerStatus_Reachability,
  NodeRole,
  NodeStatus_State,
  TaskState,
  UpdateStatus_UpdateState,
} from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { runningChange } from '../../../packages/skein/src/swarm/manager/members/data-path/paths.ts';
import { containerOf } from '../../../packages/skein/src/swarm/manager/testing/volume-specs.ts';
import type { ReadTransaction } from '../../../packages/skein/src/swarm/store/index.ts';
import type { Host } from '../host.ts';
import { type Container, kernelAt } from '../kernel/kernel.ts';
import type { Finding } from '../verdicts.ts';
import type { World } from '../world.ts';
import { wrongPeers } from './peers.ts';
import { reached } from './reach.ts';

/** The second limit is for the users, who pause between their steps, and for daemons that systemd holds back. */
export const [restMs, patienceMs] = [90_000, 300_000];

const addressOf = ({ namespace }: Container): string => namespace?.links[0]?.address ?? '';
const listed = (texts: Iterable<string>): string => [...texts].sort().join(', ') || 'nothing';

function* ofNode(host: Host, node: Node | undefined): Generator<string> {
  const status = host.node?.status();
  if (status?.localNodeState !== 'active' || status.error) yield `is ${status?.localNodeState}: ${status?.error}`;
  if (node?.status?.state !== NodeStatus_State.READY) yield `is not ready: ${node?.status?.message}`;
  if (node?.status?.addr !== host.machine.address) yield `is listed with the address ${node?.status?.addr}`;
  const manages = node?.spec?.desiredRole === NodeRole.MANAGER;
  const isReachable = node?.managerStatus?.reachability === ManagerStatus_Reachability.REACHABLE;
  if (manages && !(host.manager && isReachable)) yield 'is not a reachable manager';
  if (!manages && (host.manager || node?.managerStatus || host.hasManagerFiles)) yield 'is partly a manager';
}

const { UPDATING, ROLLBACK_STARTED, PAUSED, ROLLBACK_PAUSED } = UpdateStatus_UpdateState;
const isPausedAt = ({ updateStatus }: Service): boolean => [PAUSED, ROLLBACK_PAUSED].includes(updateStatus?.state ?? 0);
const wantedTasks = (tx: ReadTransaction, { id }: Service): Task[] =>
  tx.tasksByService(id).filter(({ desiredState }) => desiredState <= TaskState.RUNNING);

/** @returns why a service cannot run until a user acts. */
function whyStuck(world: World, tx: ReadTransaction, service: Service): Finding {
  const tasks = wantedTasks(tx, service);
  const specs = [service.spec?.task, ...(isPausedAt(service) ? tasks : []).map(({ spec }) => spec)];
  if (specs.some((spec) => containerOf(spec).image.startsWith('broken')))
    return 'only for `web`: a rollback has led to an image that never runs';
  const asksUser = tasks.some(({ status }) => /^volume scratch .* has a newer one/.test(status?.err ?? ''));
  return asksUser && world.hasDroppedFailover && 'only for `cache`: two copies were written, and a user has to choose';
}

function* ofService(world: World, tx: ReadTransaction, service: Service): Generator<string> {
  const { spec, updateStatus, endpoint } = service;
  const [name, mode] = [spec?.annotations?.name ?? '', spec?.mode];
  // The job has its own rules.
  if (mode?.case === 'replicatedJob' || whyStuck(world, tx, service)) return;
  const state = updateStatus?.state;
  if (state === UPDATING || state === ROLLBACK_STARTED) yield 'is still being updated';
  const [isPaused, containers, tasks] = [isPausedAt(service), world.running(name), wantedTasks(tx, service)];
  const waiting = tasks.find(({ status }) => status?.state !== TaskState.RUNNING);
  if (waiting)
    yield `has task ${waiting.id} in the state ${TaskState[waiting.status?.state ?? 0]}: ${waiting.status?.err}`;
  const wanted = mode?.case === 'replicated' ? Number(mode.value.replicas) : world.hosts.length;
  const [running, stored] = [listed(containers.map(({ taskId }) => taskId)), listed(tasks.map((task) => task.id))];
  if (containers.length !== wanted || running !== stored)
    yield `wants ${wanted} tasks, has ${stored}, and runs ${running}`;
  if (!isPaused && containers.some(({ image }) => image !== containerOf(spec?.task).image)) yield 'runs an old image';

  const virtualIp = endpoint?.virtualIps[0]?.addr.replace(/\/.*/, '') ?? '';
  for (const client of world.running('client')) {
    const [from, { namespace }] = [`from ${client.kernel.machine.name}`, client];
    const addresses = listed(containers.map(addressOf));
    const views = {
      'has the names': namespace?.resolve?.(`tasks.${name}`) ?? [],
      'is balanced to': namespace?.virtualIps.get(virtualIp) ?? [],
      'is reached at': reached(client, name, virtualIp).map(addressOf),
    };
    for (const [view, found] of Object.entries(views))
      if (listed(found) !== addresses) yield `${view} ${listed(found)} ${from}, and runs at ${addresses}`;
    if (namespace?.resolve?.(name).join() !== virtualIp) yield `does not have its virtual IP ${from}`;
  }
}

function* leaks(tx: ReadTransaction, { kernel, nodeId }: Host): Generator<string> {
  for (const { name, taskId } of kernel.containers.values())
    if (tx.get('task', taskId)?.nodeId !== nodeId) yield `keeps the container ${name}`;
  const used = new Set(
    [...kernel.containers.values()].map(({ state, namespacePath }) => state !== 'exited' && namespacePath),
  );
  for (const [path, namespace] of kernel.namespaces) {
    const isOfNetwork =
      namespace.ends.length > 0 || /lb_/.test(path) || namespace.links[0]?.address.startsWith('10.0.0.');
    if (!isOfNetwork && !used.has(path)) yield `keeps the namespace ${path}`;
  }
  if (kernel.volumes.arrivals.size > 0) yield 'keeps a part of a move';
}

function* staleRows({ hosts }: World): Generator<string> {
  const links = hosts.flatMap((host) => [...host.kernel.namespaces.values()].flatMap((each) => each.links));
  for (const { name, kernel } of hosts)
    for (const {
      ends: [end],
      neighbours,
      forwarding,
    } of kernel.namespaces.values())
      for (const [address, mac] of end ? neighbours : []) {
        // A host with a new address cannot be told from a lost one, whose rows stay for a day.
        const isOfLostHost = end && !kernelAt(kernel, end, forwarding.get(mac) ?? '');
        if (!isOfLostHost && !links.some((link) => link.address === address))
          yield `${name} keeps a row for ${address}`;
      }
}

function* differences(world: World, tx: ReadTransaction): Generator<string> {
  for (const host of world.hosts)
    for (const text of ofNode(host, tx.get('node', host.nodeId))) yield `${host.name} ${text}`;
  for (const host of world.hosts)
    for (const manager of world.managers())
      if (host.knowsFormerAddressOf(manager)) yield `${host.name} knows a former address of ${manager.name}`;
  const [cluster] = tx.list('cluster');
  if (cluster?.rootCa?.rootRotation) yield 'the root is still being rotated';
  if (runningChange(tx)) yield 'the data path is still changing';
  for (const service of tx.list('service'))
    for (const text of ofService(world, tx, service)) yield `${service.spec?.annotations?.name} ${text}`;
  for (const host of world.hosts)
    for (const text of [...leaks(tx, host), wrongPeers(world, host)]) if (text) yield `${host.name} ${text}`;
}

/** @returns the first difference between the specs and the hosts. */
function firstDifference(world: World): string | undefined {
  const found = world.read((tx) => differences(world, tx).next());
  return found ? found.value : 'no manager leads';
}

/** Call it when the faults have ended. @param commands those that may still run. */
export async function comeToRest(world: World, commands: readonly Promise<unknown>[] = []): Promise<void> {
  let hasEnded = false;
  void Promise.all(commands).then(() => {
    hasEnded = true;
  });
  await world.until(() => !world.hosts.every(({ daemon }) => daemon) && 'a daemon is away', patienceMs);
  world.history.note('the faults have ended');
  const waits = await world.until(() => !hasEnded && 'a command does not end', patienceMs);
  const begunAt = world.now;
  world.judge('rest', waits ?? (await world.until(() => firstDifference(world), restMs)));
  world.longestRestMs = Math.max(world.longestRestMs, world.now - begunAt);
  for (const excuse of world.read((tx) => tx.list('service').map((each) => whyStuck(world, tx, each))) ?? [])
    if (excuse) world.judge('rest', false, excuse);
}

/** The forwarding rows of a former daemon's tasks stay for a minute. Waiting for that after each fault would leave little time for faults. */
export async function awaitRows(world: World): Promise<void> {
  world.judge('rest', await world.until(() => staleRows(world).next().value, restMs));
}
