/** The embedded DNS server, queried from inside containers. */

import { setTimeout as sleep } from 'node:timers/promises';
import { trafficCpu, turns } from '../probe.ts';
import { cpuSeconds, nameServerOf } from '../stage/processes.ts';
import type { Member, Swarm } from '../stage/swarm.ts';
import type { Bench, Section } from '../types.ts';

const network = 'bench-dns';
const names = 1_000;
/** The names are aliases of these services. The probe knows their form. */
const services = Array.from({ length: 10 }, (_, service) => ({
  name: `names-${service}`,
  host: 'node1',
  aliases: Array.from({ length: names / 10 }, (_, alias) => `name-${alias * 10 + service}`),
}));
/** So many containers ask at once while the rate is measured, each with so many outstanding queries. */
const [askers, outstanding] = [4, 16];
/** Duration of each measurement of the rate. The clients do not start at the same moment, so it must not be short. */
const askingSeconds = 1;
/** Node compiles its code during the first load, on the same two CPUs. */
const warmingSeconds = 1;
/** If more than this share of queries has no answer, the rate is meaningless. */
const bearableLoss = 0.01;
/** Longer than each of the outages. A client asks 50 times a second meanwhile. */
const watchSeconds = 15;
const missed = (when: string) =>
  ({ title: `DNS queries lost or slower than 250 ms, ${when}`, unit: 'queries', better: 'lower' }) as const;

export const dns: Section = {
  name: 'dns',
  title: 'queries to 127.0.0.11 from containers',
  budgetSeconds: 120,
  measures: {
    'dns.rate': { title: 'DNS queries for 1,000 names', unit: '1/s', better: 'higher' },
    'dns.core': { title: "DNS queries per second of the server's CPU time", unit: '1/s', better: 'higher' },
    'dns.p50': { title: 'DNS latency, p50', unit: 'ms', better: 'lower' },
    'dns.p99': { title: 'DNS latency, p99', unit: 'ms', better: 'lower' },
    'dns.restart': missed('while the daemon restarts'),
    'dns.kill': missed('after kill -9 of the daemon'),
    'dns.freeze': missed('while the daemon is frozen for 10 s'),
  },
  async run(bench) {
    await using made = new AsyncDisposableStack();
    const clients: { swarm: Swarm; member: Member; members: Member[] }[] = [];
    for (const engine of bench.stage.engines) {
      await bench.attempt(`the containers of ${engine}`, async () => {
        const swarm = await bench.stage.swarm(engine);
        await swarm.createNetwork(network);
        made.defer(() => swarm.removeNetwork(network));
        const members = (await swarm.startTasks(made, network, services)).slice(0, askers);
        const [member] = members;
        if (member === undefined) throw new Error('no container on node1');
        await bench.probe.run(member, 'dns', names, warmingSeconds, outstanding, trafficCpu);
        clients.push({ swarm, member, members });
      });
    }
    for (const _round of bench.rounds()) {
      for (let turn = 1; turn <= turns; turn++) {
        for (const { swarm, member, members } of clients)
          await bench.attempt(`queries to ${swarm.contestant}`, () => ask(bench, swarm, member, members));
      }
    }
    for (const { swarm, member } of clients)
      await bench.attempt(`outages of ${swarm.contestant}`, () => askThroughOutages(bench, swarm, member));
  },
};

/** The clients share one CPU, so the server can use the other. `member` alone measures the latency. */
async function ask(bench: Bench, swarm: Swarm, member: Member, members: readonly Member[]): Promise<void> {
  const seconds = askingSeconds;
  const pid = nameServerOf(swarm.engines.pid('node1'));
  const before = cpuSeconds(pid);
  const loads = await Promise.all(
    members.map((each) => bench.probe.run(each, 'dns', names, seconds, outstanding, trafficCpu)),
  );
  const used = cpuSeconds(pid) - before;
  const sum = (key: string): number => loads.reduce((total, load) => total + (load[key] ?? 0), 0);
  const [count, empty, lost, taken] = [sum('count'), sum('empty'), sum('lost'), sum('seconds') / askers];
  if (empty > 0) throw new Error(`${empty} of ${count} answers had no address`);
  if (lost > bearableLoss * count) throw new Error(`${lost} queries without an answer beside ${count} with one`);
  bench.record('dns.rate', swarm.contestant, count / taken);
  bench.record('dns.core', swarm.contestant, count / used);
  const { p50Us = 0, p99Us = 0 } = await bench.probe.run(member, 'dns', names, seconds / 2, 1, trafficCpu);
  bench.record('dns.p50', swarm.contestant, p50Us / 1000);
  bench.record('dns.p99', swarm.contestant, p99Us / 1000);
}

/** A dockerd is only frozen, because its restart ends the client. */
async function askThroughOutages(bench: Bench, { engines, contestant }: Swarm, member: Member): Promise<void> {
  const restart = (signal: 'SIGTERM' | 'SIGKILL') => async (): Promise<void> => {
    await engines.kill('node1', signal);
    await sleep(3_000);
    await engines.start('node1');
  };
  const freeze = async (): Promise<void> => {
    process.kill(engines.pid('node1'), 'SIGSTOP');
    await sleep(10_000);
    process.kill(engines.pid('node1'), 'SIGCONT');
  };
  const restarts = engines.kind('node1') === 'skeind' && { restart: restart('SIGTERM'), kill: restart('SIGKILL') };
  for (const [measure, outage] of Object.entries({ ...restarts, freeze })) {
    const watching = bench.probe.start(member, 'watch', 'name-0', watchSeconds);
    await sleep(1_000);
    await outage();
    const { silent = 0, least = 0 } = await watching.report;
    if (least === 0) throw new Error(`an answer had no address (${measure})`);
    bench.record(`dns.${measure}`, contestant, silent);
  }
}
