/** A client that has reached a task by name and virtual IP goes on reaching its service, as long as both hosts are well. */
import { TaskState } from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import type { Host } from '../host.ts';
import { type Container, deliver, type Kernel } from '../kernel/kernel.ts';
import type { Rule, World } from '../world.ts';

const rule = 'a running task stays reachable';
const [memoryMs, detectionMs] = [180_000, 15_000];

/** @returns the containers of a service to which its virtual IP leads. */
export function reached({ namespace }: Container, service: string, virtualIp: string): Container[] {
  const link = namespace?.links[0];
  const found = (namespace?.virtualIps.get(virtualIp) ?? []).flatMap(
    (address) => (link && deliver(link, address)) ?? [],
  );
  return found.filter((container) => container.service === service);
}

/** Names and addresses outlast a daemon by a minute. After that they need the keeper, which is not simulated. */
const isWell = (host: Host): boolean =>
  host.troubledMs(memoryMs, 'host', 'network', 'disk', 'user') === 0 &&
  host.troubledMs(memoryMs, 'away', 'restart') < 45_000;

export function reach(world: World): Rule {
  const pairs = new Map<string, { client: Container; server: Container; virtualIp: string }>();
  const unwanted = new Set<string>();
  let lastLeader: object | undefined;
  /** By the address of a task. */
  const hosts = new Map<string, Host>();
  const counts = (container: Container): boolean =>
    container.state === 'running' && !unwanted.has(container.taskId) && isWell(world.hostOf(container.kernel));

  /** A daemon gets the gossip's keys with its first session, so it stays out while no manager leads. */
  const lastOutOfGossip = new Map<Kernel, number>();
  const wasOut = ({ kernel }: Container): boolean =>
    world.hostOf(kernel).troubledMs(detectionMs, 'away', 'restart') > 0 ||
    (lastOutOfGossip.get(kernel) ?? -Infinity) >= world.now - detectionMs;

  /** A task without a daemon is only the last resort. So the virtual IP may lead to a lost host until the client's gossip has noticed. */
  function awaitsDetection(client: Container, server: Container, addresses: readonly string[]): boolean {
    const limitMs = wasOut(client) ? memoryMs : detectionMs;
    const lost = addresses.map((address) => hosts.get(address)?.troubledMs(limitMs, 'host') ?? 0);
    return lost.length > 0 && wasOut(server) && lost.every((lostMs) => lostMs > 0 && lostMs <= limitMs);
  }

  function check(kernel?: Kernel): void {
    for (const [key, { client, server, virtualIp }] of pairs) {
      if (kernel && client.kernel !== kernel) continue;
      const addresses = client.namespace?.virtualIps.get(virtualIp) ?? [];
      const isLed = reached(client, server.service, virtualIp).length > 0 || awaitsDetection(client, server, addresses);
      const isNamed = kernel !== undefined || (client.namespace?.resolve?.(server.service).includes(virtualIp) ?? true);
      if (!(counts(client) && counts(server))) pairs.delete(key);
      else if (isLed && isNamed) world.check(rule, false);
      else {
        const how = isLed ? 'its name is unknown' : `its virtual IP leads to ${addresses.join() || 'no task'}`;
        world.check(
          rule,
          `${client.kernel.machine.name} has lost ${server.name} on ${server.kernel.machine.name}: ${how}`,
        );
      }
    }
  }

  return {
    committed(events, leader) {
      const { control } = leader;
      // A leader may die before its commit is reported.
      if (leader !== lastLeader)
        for (const { id, desiredState } of control.store.view((tx) => tx.list('task')))
          if (desiredState > TaskState.RUNNING) unwanted.add(id);
      lastLeader = leader;
      for (const { table, object } of events) {
        const task = table === 'task' && control.store.view((tx) => tx.get('task', object.id));
        if (task !== false && (task?.desiredState ?? Infinity) > TaskState.RUNNING) unwanted.add(object.id);
      }
    },
    started: ({ namespace, kernel }) => void hosts.set(namespace?.links[0]?.address ?? '', world.hostOf(kernel)),
    virtualIpsChanged: check,
    everySecond() {
      for (const { daemon, kernel } of world.hosts)
        if (!daemon?.view()?.report()) lastOutOfGossip.set(kernel, world.now);
      check();
      if (world.now % 5_000 >= 1_000) return;
      for (const client of world.running('client').filter(counts))
        for (const service of ['steady', 'db']) {
          const [virtualIp = ''] = client.namespace?.resolve?.(service) ?? [];
          for (const server of reached(client, service, virtualIp).filter(counts))
            pairs.set(client.id + server.id, { client, server, virtualIp });
        }
    },
  };
}
