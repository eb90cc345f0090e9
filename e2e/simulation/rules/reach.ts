/** A client that has reached a task by name and virtual IP goes on reaching its service, as long as both hosts are well. */
import type { Host } from '../host.ts';
import { type Container, deliver, type Kernel } from '../kernel/kernel.ts';
import type { Finding } from '../verdicts.ts';
import type { Rule, World } from '../world.ts';
import { NewAddresses, syncMs } from './new-addresses.ts';

/** The gossip finds a lost host within the first time. A suspicion that nobody confirms ends within the second. */
const [detectionMs, suspicionMs] = [15_000, 30_000];

/** @returns the containers of a service to which its virtual IP leads. */
export function reached({ namespace }: Container, service: string, virtualIp: string): Container[] {
  const link = namespace?.links[0];
  const found = (namespace?.virtualIps.get(virtualIp) ?? []).flatMap(
    (address) => (link && deliver(link, address)) ?? [],
  );
  return found.filter((container) => container.service === service);
}

function whyUnwell(host: Host): Finding {
  if (host.troubledMs(suspicionMs, 'host', 'left') > 0) return 'one of the two hosts has a new address, or leaves';
  if (host.troubledMs(suspicionMs, 'network', 'wire') > 1_500) return 'one of the two hosts has damaged wires';
  // Names and addresses outlast a daemon by a minute. After that they need the keeper.
  return (
    host.troubledMs(detectionMs, 'away', 'restart') > 45_000 && 'a daemon is away for long, and no keeper is simulated'
  );
}

interface Pair {
  readonly client: Container;
  readonly server: Container;
  readonly virtualIp: string;
  /** The client's daemon at the last look, and whether the virtual IP led to this task then. */
  last?: { readonly daemon: Host['daemon']; readonly isUsed: boolean };
  /** A new daemon starts from its tables, and they do not contain a last resort that is not in use. */
  isForgotten?: boolean;
}

export function reach(world: World): Rule {
  const pairs = new Map<string, Pair>();
  /** By address. */
  const containers = new Map<string, { readonly container: Container; readonly startedAt: number }>();
  const serves = ({ state, taskId }: Container): boolean => state === 'running' && !world.unwanted.has(taskId);

  const newAddresses = new NewAddresses(world);
  const lastOutOfGossip = new Map<Kernel, number>();
  const gossipNames = new Map<Kernel, string | undefined>();
  const wasOut = ({ kernel }: Container, withinMs: number): boolean =>
    world.hostOf(kernel).troubledMs(withinMs, 'away', 'restart') > 0 ||
    (lastOutOfGossip.get(kernel) ?? -Infinity) >= world.now - withinMs;

  /** A task is a last resort until it is published again. So the virtual IP may lead to an ended task until the client's daemon notices. */
  function awaitsDetection({ client, server }: Pair, addresses: readonly string[]): Finding {
    const awayMs = world.hostOf(client.kernel).troubledMs(detectionMs, 'away', 'restart');
    const isUnnoticed = (address: string): boolean => {
      const other = containers.get(address);
      if (other === undefined) return false;
      const { kernel, state } = other.container;
      // An outage that was over when the task started has given nobody time to notice this one.
      const withinMs = Math.min(detectionMs + awayMs, world.now - other.startedAt);
      const lostMs = world.hostOf(kernel).lostMs(withinMs);
      return lostMs > 0 ? lostMs <= detectionMs + awayMs : state === 'exited' && awayMs > 0;
    };
    const awaits = addresses.length > 0 && wasOut(server, detectionMs + awayMs) && addresses.every(isUnnoticed);
    return awaits && "it is a last resort, and the client's daemon cannot know yet that the other tasks have ended";
  }

  function whyForgotten(pair: Pair, addresses: readonly string[]): Finding {
    const { daemon } = world.hostOf(pair.client.kernel);
    const isUsed = addresses.includes(pair.server.namespace?.links[0]?.address ?? '');
    const isNew = daemon !== undefined && daemon !== pair.last?.daemon;
    pair.isForgotten = !isUsed && (pair.isForgotten || (isNew && pair.last?.isUsed === false));
    pair.last = { daemon, isUsed };
    return (
      pair.isForgotten &&
      wasOut(pair.server, syncMs) &&
      "the client's daemon has restarted while the task was an unused last resort, and no keeper is simulated"
    );
  }

  /** @param kernel the host whose virtual IPs have changed. Without it, a second has passed. */
  function judge(kernel?: Kernel): void {
    const isCase = kernel === undefined && !world.isCalm(detectionMs);
    for (const [key, pair] of pairs) {
      const { client, server, virtualIp } = pair;
      if (!(serves(client) && serves(server))) pairs.delete(key);
      if (!pairs.has(key) || (kernel && client.kernel !== kernel)) continue;
      const addresses = client.namespace?.virtualIps.get(virtualIp) ?? [];
      const forgotten = whyForgotten(pair, addresses);
      const isLed = reached(client, server.service, virtualIp).length > 0;
      const isNamed = kernel !== undefined || (client.namespace?.resolve?.(server.service).includes(virtualIp) ?? true);
      if (isLed && isNamed && !isCase) continue;
      const [near, far] = [world.hostOf(client.kernel), world.hostOf(server.kernel)];
      const excuse = whyUnwell(near) || whyUnwell(far) || newAddresses.whyApart(near, far);
      const how = isLed ? 'its name is unknown' : `its virtual IP leads to ${addresses.join() || 'no task'}`;
      const text = `${client.kernel.machine.name} has lost ${server.name} on ${server.kernel.machine.name}: ${how}`;
      world.judge(
        'reach',
        !(isLed && isNamed) && text,
        excuse || (!isLed && (forgotten || awaitsDetection(pair, addresses))),
      );
    }
  }

  return {
    started: (container) =>
      void containers.set(container.namespace?.links[0]?.address ?? '', { container, startedAt: world.now }),
    virtualIpsChanged: judge,
    everySecond() {
      for (const { daemon, kernel } of world.hosts) {
        // A change of the data path moves a daemon to another gossip, where it has a new name.
        const name = daemon?.view()?.report()?.nodeName;
        if (name === undefined || name !== gossipNames.get(kernel)) lastOutOfGossip.set(kernel, world.now);
        gossipNames.set(kernel, name);
      }
      newAddresses.everySecond();
      judge();
      if (world.now % 5_000 >= 1_000) return;
      for (const client of world.running('client').filter(serves))
        for (const service of ['steady', 'db', 'web']) {
          const [virtualIp = ''] = client.namespace?.resolve?.(service) ?? [];
          for (const server of reached(client, service, virtualIp).filter(serves))
            if (!pairs.has(client.id + server.id)) pairs.set(client.id + server.id, { client, server, virtualIp });
        }
    },
  };
}
