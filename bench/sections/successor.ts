/** Measures the pause of one replica whose successor needs an image from a slow registry, or from one that is off. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CountedRegistry } from '../../e2e/support/counted-registry.ts';
import { afterMs, call, longestPauseMs, server, startSeconds } from '../stage/clients.ts';
import { Swarm } from '../stage/swarm.ts';
import type { Bench, Section } from '../types.ts';

const [network, service] = ['bench-successor', 'app'];
const imageBytes = 300e6;
/** 50 Mbit/s. */
const registryBytesPerSecond = 6.25e6;
/** Each takes a minute to pull, and the pauses differ by a few percent. */
const largeImages = 2;
const pullTimeoutMs = 300_000;

const events = {
  force: 'an update with --force',
  image: 'an update to 300 MB at 50 Mbit/s',
  off: 'the loss of its host, with the registry off',
  on: 'the loss of its host, with the registry on',
} as const;

export const successor: Section = {
  name: 'successor',
  title: 'one replica whose successor needs an image',
  budgetSeconds: 600,
  measures: Object.fromEntries(
    Object.entries(events).map(([event, title]) => [
      `successor.${event}`,
      { title: `pause of one replica in ${title}`, unit: 's', better: 'lower' },
    ]),
  ),
  async run(bench) {
    await bench.stage.clear();
    for (const contestant of bench.stage.engines) {
      await bench.attempt(`successors of ${contestant}`, async () => {
        bench.say(`starting three hosts: ${contestant}`);
        const options = { contestant, ...bench.stage.program(contestant), nodes: 3 };
        await using swarm = bench.stage.keep(await Swarm.start(options));
        await using registry = bench.stage.keep(await CountedRegistry.start(swarm.cluster, swarm.hosts));
        await measure(bench, swarm, registry);
      });
    }
  },
};

async function measure(bench: Bench, swarm: Swarm, registry: CountedRegistry): Promise<void> {
  await swarm.createNetwork(network);
  await swarm.createService({ name: 'client', network, replicas: 1, constraints: ['node.role==manager'] });
  const wish = { name: service, network, replicas: 1, constraints: ['node.role==worker'] };
  await swarm.createService({ ...wish, image: (await registry.add('first', [])).name, command: ['sh', '-c', server] });
  const client = (await swarm.soleTask('client', network)).member;
  registry.bytesPerSecond = registryBytesPerSecond;

  /** @returns the host of the former task. */
  const pause = async (event: keyof typeof events, cause: (host: string) => unknown): Promise<string> => {
    bench.say(`${events[event]}: ${swarm.contestant}`);
    const old = await swarm.soleTask(service, network);
    await using running = new AsyncDisposableStack();
    const stop = await call(running, client.namespace, `${swarm.hasBalancer ? '' : 'tasks.'}${service}:80`);
    await sleep(1000);
    await cause(old.member.host);
    const { member } = await swarm.soleTask(service, network, old.id, pullTimeoutMs);
    await sleep(Math.max(0, member.startedAt + startSeconds * 1000 - Date.now()) + afterMs);
    const calls = await stop();
    if (calls.at(-1)?.error) throw new Error('the new task does not answer');
    bench.record(`successor.${event}`, swarm.contestant, longestPauseMs(calls) / 1000);
    return old.member.host;
  };

  // These come first: with a large image, they would include a pull whenever the task changes its worker.
  for (const _round of bench.rounds()) await pause('force', () => swarm.forceUpdate(service));
  for (const round of bench.rounds(largeImages)) {
    const { name } = await registry.add(`large${round}`, [imageBytes]);
    await pause('image', () => swarm.forceUpdate(service, name));
    // With dockerd, the task would never start while the registry is off.
    if (swarm.engine !== 'skeind') continue;
    for (const host of swarm.hosts.slice(1)) {
      const hasImage = async () =>
        JSON.stringify(await swarm.call(host, 'GET', '/images/json')).includes(`/large${round}`);
      await swarm.until(`${host} has the image`, hasImage, pullTimeoutMs);
    }
    for (const event of ['off', 'on'] as const) {
      registry.isOff = event === 'off';
      const host = await pause(event, (lost) => swarm.cluster.setReachable([lost], false));
      swarm.cluster.setReachable([host], true);
      await swarm.until(`${host} is back, without the task`, async () => {
        const containers = await swarm.call<unknown[]>(host, 'GET', '/containers/json');
        const node = await swarm.call<{ Status: { State: string } }>('node1', 'GET', `/nodes/${host}`);
        return containers.length === 0 && node.Status.State === 'ready';
      });
    }
  }
}
