/** Counts the bytes that a real registry sends when five nodes need one image. */
import { CountedRegistry } from '../../e2e/support/counted-registry.ts';
import { Swarm } from '../stage/swarm.ts';
import type { Bench, Section } from '../types.ts';

const nodes = 5;
const layerBytes = [30e6, 15e6, 5e6];
/** 200 Mbit/s. The nodes have to meet the first pull while it runs. */
const registryBytesPerSecond = 25e6;
const cases = { together: 'all at once', apart: 'one after the other' } as const;

export const pulls: Section = {
  name: 'pulls',
  title: 'five nodes that need one image',
  budgetSeconds: 180,
  measures: Object.fromEntries(
    Object.entries(cases).flatMap(([name, how]) => [
      [`pulls.${name}`, { title: `bytes from the registry ÷ image, five nodes ${how}`, unit: '', better: 'lower' }],
      [`pulls.${name}.time`, { title: `50 MB at 200 Mbit/s run on five nodes, ${how}`, unit: 's', better: 'lower' }],
    ]),
  ),
  async run(bench) {
    await bench.stage.clear();
    for (const contestant of bench.stage.engines) {
      await bench.attempt(`pulls of ${contestant}`, async () => {
        bench.say(`starting five hosts: ${contestant}`);
        const options = { contestant, ...bench.stage.program(contestant), nodes };
        await using swarm = bench.stage.keep(await Swarm.start(options));
        await using registry = bench.stage.keep(await CountedRegistry.start(swarm.cluster, swarm.hosts));
        registry.bytesPerSecond = registryBytesPerSecond;
        for (const round of bench.rounds(3))
          for (const name of ['together', 'apart'] as const) await measure(bench, swarm, registry, name, round);
      });
    }
  },
};

async function measure(
  bench: Bench,
  swarm: Swarm,
  registry: CountedRegistry,
  kind: keyof typeof cases,
  round: number,
): Promise<void> {
  const { name: image, size } = await registry.add(`${kind}${round}`, layerBytes);
  const services =
    kind === 'together'
      ? [{ name: kind }]
      : swarm.hosts.map((host) => ({ name: `${kind}-${host}`, constraints: [`node.hostname==${host}`] }));
  const [before, begin] = [registry.sent, performance.now()];
  for (const service of services) {
    await swarm.createService({ ...service, image });
    await swarm.running(service.name, nodes / services.length);
  }
  bench.record(`pulls.${kind}.time`, swarm.contestant, (performance.now() - begin) / 1000);
  bench.record(`pulls.${kind}`, swarm.contestant, (registry.sent - before) / size);
  for (const { name } of services) await swarm.removeService(name);
  for (const { name } of services) await swarm.gone(name);
  for (const host of swarm.hosts) await swarm.call(host, 'DELETE', `/images/${image.replace(':latest', '')}`);
}
