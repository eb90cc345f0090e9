/** Three managers: how long nobody can change anything after the leader dies, and what they cost compared with one. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuSeconds, engineMemory } from '../stage/processes.ts';
import { Swarm } from '../stage/swarm.ts';
import type { Bench, Section } from '../types.ts';
import { startNomad } from './nomad.ts';
import { timed } from './start.ts';

const group = 3;
/** Deaths of a leader. One of dockerd takes 10 to 20 s. */
const deaths = 2;
/** The median of two windows is their mean, so rare work counts in full. */
const idleWindows = 2;
/** V8 collects the whole heap about every three minutes. That is a fifth of an idle manager's work in such a minute. */
const idleSeconds = 150;
/** The work after an election ends within this time. */
const settleMs = 5000;
/** The work after the start of a swarm ends within this time. Skein's doctor first runs after 30 s. */
const restMs = 40_000;

interface ManagerNode {
  readonly Description: { readonly Hostname: string };
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability: string };
}

export const managers: Section = {
  name: 'managers',
  title: 'three managers, and the death of their leader',
  budgetSeconds: 540,
  measures: {
    'managers.failover': { title: 'no change possible after the leader’s death', unit: 's', better: 'lower' },
    'managers.idle.1': { title: 'CPU of an idle manager, alone', unit: '%', better: 'lower' },
    'managers.idle.3': { title: 'CPU of an idle leader of three managers', unit: '%', better: 'lower' },
    'memory.idle': { title: 'memory of an idle worker with containerd, RSS', unit: 'MB', better: 'lower' },
    'managers.start.1': { title: '1 task running, one manager', unit: 's', better: 'lower' },
    'managers.start.3': { title: '1 task running, three managers', unit: 's', better: 'lower' },
  },
  async run(bench) {
    await bench.stage.clear();
    await using made = new AsyncDisposableStack();
    const groups: Group[] = [];
    for (const contestant of bench.stage.engines) {
      for (const count of [group, 1]) {
        await bench.attempt(`${count} of 3 hosts of ${contestant} as managers`, async () => {
          const lab = `${contestant}-${count}`;
          const options = { contestant, ...bench.stage.program(contestant), nodes: group, managers: count, lab };
          groups.push({ count, swarm: made.use(bench.stage.keep(await Swarm.start(options))) });
        });
      }
    }
    await rest(bench, groups);
    for (const round of bench.rounds()) {
      for (const each of groups)
        await bench.attempt(`a task of ${each.swarm.contestant}`, () => measureStart(bench, each, round));
    }
    // The engines only wait for timers here, so they can do it at the same time.
    const mortal = groups.filter(({ count }) => count > 1);
    await Promise.all(
      mortal.map(({ swarm }) => bench.attempt(`deaths of ${swarm.contestant}`, () => measureDeaths(bench, swarm))),
    );
  },
};

/** A swarm with this many managers. */
interface Group {
  readonly count: number;
  readonly swarm: Swarm;
}

/** Nomad's hosts rest beside the swarms, and end before the swarms' work is timed. */
async function rest(bench: Bench, groups: readonly Group[]): Promise<void> {
  await using made = new AsyncDisposableStack();
  const nomad = await startNomad(bench, made, group);
  await sleep(restMs);
  for (const _round of bench.rounds(idleWindows)) {
    await bench.attempt('rest', async () => {
      await measureIdle(bench, groups);
      if (nomad) bench.record('memory.idle', 'nomad', engineMemory(nomad.namespace('node2')).resident);
    });
  }
}

/** All swarms rest during the same seconds. */
async function measureIdle(bench: Bench, groups: readonly Group[]): Promise<void> {
  const daemons = await Promise.all(groups.map(async ({ swarm }) => swarm.engines.pid(await leaderOf(swarm, 'node1'))));
  const used = (): number[] =>
    daemons.map((daemon) => [daemon, ...childrenOf(daemon, 'etcd')].reduce((sum, pid) => sum + cpuSeconds(pid), 0));
  const before = used();
  await sleep(idleSeconds * 1000);
  const after = used();
  for (const [index, { count, swarm }] of groups.entries()) {
    const seconds = (after[index] ?? Number.NaN) - (before[index] ?? Number.NaN);
    bench.record(`managers.idle.${count}`, swarm.contestant, (seconds / idleSeconds) * 100);
    if (count === 1) bench.record('memory.idle', swarm.contestant, engineMemory(swarm.namespace('node2')).resident);
  }
}

/** The task stays: its removal would take longer than the measurement. */
async function measureStart(bench: Bench, { count, swarm }: Group, round: number): Promise<void> {
  const name = `start-${round}`;
  await timed(bench, swarm.contestant, `managers.start.${count}`, async () => {
    await swarm.createService({ name, replicas: 1 });
    await swarm.running(name, 1);
  });
}

/** Kills the leader's daemon, and asks another manager for a change until it is made. */
async function measureDeaths(bench: Bench, swarm: Swarm): Promise<void> {
  for (let death = 1; death <= deaths; death++) {
    const leader = await leaderOf(swarm, 'node1');
    const survivor = swarm.hosts.find((host) => host !== leader) ?? 'node2';
    await timed(bench, swarm.contestant, 'managers.failover', async () => {
      await swarm.engines.kill(leader);
      await swarm.until('another manager accepts changes', async () => {
        const name = `death-${Date.now()}`;
        await swarm.call(survivor, 'POST', '/configs/create', { Name: name, Data: 'eA==' });
        return true;
      });
    });
    if (death === deaths) return;
    await swarm.engines.start(leader);
    await swarm.until('all managers are reachable', async () => {
      const nodes = await swarm.call<ManagerNode[]>('node1', 'GET', '/nodes');
      return nodes.every(({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable');
    });
    await sleep(settleMs);
  }
}

async function leaderOf(swarm: Swarm, host: string): Promise<string> {
  const nodes = await swarm.call<ManagerNode[]>(host, 'GET', '/nodes');
  return nodes.find(({ ManagerStatus }) => ManagerStatus?.Leader)?.Description.Hostname ?? 'node1';
}

/** @returns the IDs of a process's children with this name. */
function childrenOf(pid: number, name: string): number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean).map(Number);
  return children.filter((child) => readFileSync(`/proc/${child}/comm`, 'utf8').trim() === name);
}
