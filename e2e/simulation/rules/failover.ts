/** The tasks that fail over fast leave a host that is off: first its node goes down, and then they start elsewhere. */
import { TaskState } from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../../packages/skein/src/swarm/store/index.ts';
import type { Host } from '../host.ts';
import type { Finding } from '../verdicts.ts';
import type { Rule, World } from '../world.ts';
import { isDown } from './grace.ts';

/** In seconds. A new leader gives a node six heartbeats, and three more after each other node that returns. */
const limits = { gossip: 10, heartbeats: 50, replacement: 8 };
/** After its daemon's start, a host needs this long to take tasks, and to be in the gossip. */
const recoveryMs = 5_000;

const wantedTasks = (tx: ReadTransaction, name: string) =>
  tx.list('task').filter((task) => task.serviceAnnotations?.name === name && task.desiredState <= TaskState.RUNNING);

function excuseOf(world: World, tx: ReadTransaction, dead: Host, service: string): Finding {
  if (world.lacksQuorum(recoveryMs) || world.leader?.hasFault(recoveryMs)) return 'the managers cannot commit';
  const others = world.hosts.filter((host) => host !== dead);
  if (tx.list('node').every((node) => node.id === dead.nodeId || world.isEmptied(node)))
    return 'all other nodes are drained';
  const awaitsVolumes = world.leaderSince > world.now - 30_000 && others.some((host) => host.hasFault(recoveryMs));
  if (service === 'cache' && awaitsVolumes) return 'a new leader waits up to 30 s for all nodes to list their volumes';
  const starting = wantedTasks(tx, service).filter(({ status }) => status?.state !== TaskState.RUNNING);
  const isLate = others.some(
    (host) => host.hasFault(recoveryMs) && starting.some(({ nodeId }) => nodeId === host.nodeId),
  );
  return isLate && 'the host of the replacement has a fault';
}

/** The gossip needs other hosts that confirm a death, and the leader needs a session of the host, or other managers. */
function isFoundByGossip(world: World, dead: Host): boolean {
  const offMs = dead.troubledMs(0, 'host');
  const withinMs = offMs + recoveryMs;
  // Its daemon is away since the power cut, too.
  const wasWell = dead.troubledMs(withinMs) <= 2 * offMs;
  return wasWell && world.hosts.every((each) => each === dead || each.troubledMs(withinMs) === 0);
}

export function failover(world: World): Rule {
  /** By host and service. `seconds` counts those in a row without an excuse. */
  const waits = new Map<string, { step: keyof typeof limits; seconds: number; excuse: Finding }>();

  /** A case ends when the tasks have left, or when their host returns while the wait is excused. */
  function judge(tx: ReadTransaction, host: Host, service: string): void {
    const key = `${host.name} ${service}`;
    const [before, stays] = [waits.get(key), wantedTasks(tx, service).some(({ nodeId }) => nodeId === host.nodeId)];
    waits.delete(key);
    if (host.machine.isOn || !stays) {
      if (before && (!stays || before.excuse)) world.judge('failover', false, stays && before.excuse);
      return;
    }
    const step = isDown(tx.get('node', host.nodeId))
      ? 'replacement'
      : isFoundByGossip(world, host)
        ? 'gossip'
        : 'heartbeats';
    const excuse = excuseOf(world, tx, host, service);
    const seconds = excuse ? 0 : (before?.step === step ? before.seconds : 0) + 1;
    waits.set(key, { step, seconds, excuse });
    if (seconds > limits[step])
      world.judge('failover', `${service} stays on ${host.name}, after ${seconds} s for the ${step}`);
  }

  return {
    everySecond() {
      for (const host of world.hosts)
        for (const service of ['steady', 'cache'])
          if (!host.machine.isOn || waits.has(`${host.name} ${service}`)) world.read((tx) => judge(tx, host, service));
    },
  };
}
