/** Connections wait for a service, and never for a dead task. The rules read the leader's store, and the kernels of the clients. */
import type { Service, Task } from '../../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../../packages/skein/src/swarm/store/index.ts';
import type { Host } from '../host.ts';
import type { Container, Kernel } from '../kernel/kernel.ts';
import type { Finding } from '../verdicts.ts';
import type { Rule, World } from '../world.ts';
import { isDown, whyAstray } from './grace.ts';

const names = ['steady', 'web', 'site', 'db', 'cache', 'ledger'];
/** The leader's word reaches a node within the first time. After a fault, a node may need the second for a new session. */
const [newsMs, sessionMs] = [2_000, 20_000];
/** A daemon writes a message from the leader to its tables within this time. */
const tablesMs = 100;
/** The leader asks a removed host three times, with pauses of a second. */
const askingMs = 3_000;
/** Five seconds less than the default. */
const waitMs = 25_000;
const unheard = 'the client or the leader had a fault, so the client may not have heard';

const servicesIn = (tx: ReadTransaction): Service[] => names.flatMap((name) => tx.findByName('service', name) ?? []);
const virtualIpOf = ({ endpoint }: Service): string => endpoint?.virtualIps[0]?.addr.split('/')[0] ?? '';
const addressOf = ({ namespace }: Container): string => namespace?.links[0]?.address ?? '';

const clientsOf = (world: World): Container[] =>
  world.running('client').filter(({ taskId }) => !world.unwanted.has(taskId));

/** When each host last knew no address of a working manager. It has no session then, although it has no fault. */
const astrayAt = new WeakMap<Host, number>();

/** A message from the leader proves that the host has a session, until the next fault. */
function canHear(world: World, host: Host): boolean {
  const ageMs = world.now - host.kernel.listedAt;
  const quietMs = ageMs < tablesMs ? sessionMs : Math.max(newsMs, Math.min(sessionMs, ageMs - 1));
  const isLed = world.leader?.hasFault(quietMs) === false && world.leaderSince < world.now - quietMs;
  if (whyAstray(world, host, 0)) astrayAt.set(host, world.now);
  const hasSession = !host.hasFault(quietMs) && (astrayAt.get(host) ?? -Infinity) < world.now - quietMs;
  return isLed && hasSession && !world.lacksQuorum(newsMs);
}

/** Facts in the leader's store, and the hosts that have had the time to hear them. */
class News {
  readonly #world: World;
  readonly #facts = new Map<string, { readonly since: number; readonly heardAt: Map<Host, number> }>();

  constructor(world: World) {
    this.#world = world;
  }

  set(facts: readonly string[]): void {
    for (const fact of this.#facts.keys()) if (!facts.includes(fact)) this.#facts.delete(fact);
    for (const fact of facts)
      if (!this.#facts.has(fact)) this.#facts.set(fact, { since: this.#world.now, heardAt: new Map() });
  }

  /** Call it every second. A host forgets all when it is off. */
  spread(): void {
    for (const host of this.#world.hosts) {
      const [hears, forgets] = [canHear(this.#world, host), host.troubledMs(1_000, 'host', 'left') > 0];
      for (const [fact, { heardAt }] of this.#facts) {
        if (forgets) heardAt.delete(host);
        else if (hears && this.ageMs(fact) >= newsMs && !heardAt.has(host)) heardAt.set(host, this.#world.now);
      }
    }
  }

  /** @returns -1 unless it is a fact. */
  ageMs(fact: string): number {
    return this.#world.now - (this.#facts.get(fact)?.since ?? this.#world.now + 1);
  }

  isHeard(fact: string, host: Host, forMs = 0): boolean {
    return (this.#facts.get(fact)?.heardAt.get(host) ?? Infinity) <= this.#world.now - forMs;
  }
}

/** A case is a second in which a client's service has no task. */
export function listedNames(world: World): Rule {
  const news = new News(world);
  const factOf = (service: Service): string => `${service.id} ${virtualIpOf(service)}`;
  return {
    committed: (_, { control }) => news.set(control.store.view(servicesIn).filter(virtualIpOf).map(factOf)),
    restored: () => news.set([]),
    everySecond() {
      news.spread();
      for (const service of world.read(servicesIn) ?? []) {
        const [name = '', virtualIp] = [service.spec?.annotations?.name, virtualIpOf(service)];
        if (news.ageMs(factOf(service)) < newsMs) continue;
        for (const { namespace, kernel } of clientsOf(world)) {
          // The simulated name server ends with its daemon.
          if (!namespace?.resolve || namespace.virtualIps.get(virtualIp)?.length) continue;
          const isLost = namespace.resolve(name).length === 0;
          const excuse = !news.isHeard(factOf(service), world.hostOf(kernel)) && unheard;
          world.judge('listed', isLost && `${kernel.machine.name} does not find ${name}`, excuse);
        }
      }
    },
  };
}

/** A case is a second, or a change of a client's virtual IPs, while one of them has no task. */
export function waits(world: World): Rule {
  const news = new News(world);
  /** By host and virtual IP: when it lost its last task. */
  const gaps = new Map<string, number>();
  /** As the last leader had them: a gap may begin while there is none. */
  let services: readonly Service[] = [];

  function outlookOf(tx: ReadTransaction, { id, spec }: Service): string[] {
    if (spec?.mode.case === 'replicated' && spec.mode.value.replicas === 0n) return [`none ${id}`];
    const tasks = tx.tasksByService(id);
    const hasFailed = ({ status }: Task) => status?.state === TaskState.REJECTED || status?.container?.neverReady;
    const isComing = ({ desiredState, nodeId, status }: Task): boolean =>
      desiredState <= TaskState.RUNNING && (nodeId === '' ? !status?.err : !isDown(tx.get('node', nodeId)));
    return tasks.some(isComing) && tasks.filter(hasFailed).length < 2 ? [`coming ${id}`] : [];
  }

  function judge(kernel: Kernel): void {
    const host = world.hostOf(kernel);
    services = world.read(servicesIn) ?? services;
    for (const service of services) {
      const [virtualIp, name] = [virtualIpOf(service), service.spec?.annotations?.name];
      const key = `${host.name} ${virtualIp}`;
      const spaces = [...kernel.namespaces.values()].filter(({ virtualIps }) => virtualIps.has(virtualIp));
      if (spaces.some(({ virtualIps }) => virtualIps.get(virtualIp)?.length) || spaces.length === 0) gaps.delete(key);
      else if (!gaps.has(key)) gaps.set(key, world.now);
      const [since, client] = [gaps.get(key), clientsOf(world).find((each) => each.kernel === kernel)];
      if (since === undefined || !client || !world.leader) continue;
      if (host.troubledMs(0, 'away', 'restart', 'slow') > 0) continue;
      const doesWait = client.namespace?.waiting.has(virtualIp) ?? false;
      const [none, coming] = [`none ${service.id}`, `coming ${service.id}`];
      // A node ends a wait within a second after it has heard, however late that is.
      if (news.ageMs(none) >= 2 * newsMs)
        world.judge(
          'waits',
          doesWait && `${host.name} waits for ${name} with zero replicas`,
          !(canHear(world, host) && news.isHeard(none, host, 1_000)) && unheard,
        );
      if (news.ageMs(coming) >= newsMs && world.now - since < waitMs)
        world.judge(
          'waits',
          !doesWait && `${host.name} refuses connections to ${name}`,
          !news.isHeard(coming, host) && unheard,
        );
    }
  }

  return {
    committed: (_, { control }) =>
      news.set(control.store.view((tx) => servicesIn(tx).flatMap((each) => outlookOf(tx, each)))),
    restored: () => news.set([]),
    virtualIpsChanged: judge,
    everySecond() {
      news.spread();
      for (const { kernel } of world.hosts) judge(kernel);
    },
  };
}

/** A case is a reset, or a client and a task that the leader knows to have ended in a power cut. */
export function endedTasks(world: World): Rule {
  const news = new News(world);
  /** The last container with each address. */
  const containers = new Map<string, Container>();
  /** By task and client. */
  const judged = new Set<string>();
  /** The containers whose node was removed while their host is off. */
  const orphans = new Set<string>();

  function isKnown(tx: ReadTransaction, { id, taskId, kernel }: Container): boolean {
    const task = tx.get('task', taskId);
    const node = tx.get('node', task?.nodeId ?? '');
    if (!kernel.cutShort.has(taskId)) return false;
    if (task?.status?.state === TaskState.ORPHANED) orphans.add(id);
    // An orphan is deleted at once. Only the silence of its host tells that it has ended.
    if (kernel.machine.isOn && orphans.delete(id)) return false;
    if (task === undefined) return orphans.has(id);
    const isReplaced = task.desiredState >= TaskState.SHUTDOWN && isDown(node) && !node?.status?.hostAnswers;
    return isReplaced || (task.status?.state ?? 0) > TaskState.RUNNING;
  }

  function excuseOf(client: Host, { kernel }: Container, ageMs: number): Finding {
    if (!canHear(world, client)) return unheard;
    if (world.leaderSince >= world.now - ageMs) return 'another manager leads, which has not heard the report';
    const view = client.daemon?.view();
    const isNotLost = ({ address, state, meta }: { address: string; state: string; meta?: string }): boolean =>
      view?.outerAddress(address.split(':')[0] ?? '') === kernel.machine.address
        ? ['alive', 'suspect'].includes(state) && !kernel.machine.isOn
        : // The host has come back with another address.
          state === 'suspect' && meta === world.hostOf(kernel).nodeId;
    return view?.report()?.peers.some(isNotLost) && "the client's gossip has not lost the host yet";
  }

  return {
    started: (container) => void containers.set(addressOf(container), container),
    committed: (_, { control }) =>
      control.store.view((tx) => {
        const known = [...containers.values()].filter((each) => isKnown(tx, each));
        news.set(known.map(({ id }) => id));
      }),
    restored() {
      orphans.clear();
      news.set([]);
    },
    tookForDead(kernel, address) {
      const container = containers.get(address);
      if (container === undefined) return;
      const host = world.hostOf(container.kernel);
      // The leader cannot tell a host that it does not reach from a dead one.
      const isCutOff = world.hosts.some(
        (each) =>
          each.troubledMs(60_000, 'network', 'wire', 'host') > 0 && (each === host || world.managers().includes(each)),
      );
      // No packet reaches a node that has lost its tunnel with its removal.
      const isShutOut = world.read((tx) => tx.list('cluster')[0]?.wireguard && !tx.get('node', host.nodeId));
      const runs = container.state === 'running' && !isShutOut;
      world.judge(
        'ended',
        runs && `${kernel.machine.name} resets the connections to ${container.name}, which runs`,
        runs && isCutOff && 'its host or a manager was cut off, or had a new address',
      );
    },
    everySecond() {
      for (const [address, container] of containers) {
        const ageMs = news.ageMs(container.id);
        if (ageMs < newsMs || ageMs > sessionMs + 1_000) continue;
        if (orphans.has(container.id) && (ageMs < newsMs + askingMs || container.kernel.machine.isOn)) continue;
        for (const { id, namespace, kernel } of clientsOf(world)) {
          const excuse = excuseOf(world.hostOf(kernel), container, ageMs);
          if (judged.has(container.id + id) || (excuse && ageMs <= sessionMs)) continue;
          judged.add(container.id + id);
          const isUsed = namespace?.virtualIps.values().some((tasks) => tasks.includes(address));
          world.judge('ended', isUsed && `${kernel.machine.name} still leads to ${container.name}`, excuse);
        }
      }
    },
  };
}
