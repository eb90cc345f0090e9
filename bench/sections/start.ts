/**
 * Time from creating a service until all its tasks run, and from its removal until no container is left; and the daemons'
 * work for each task.
 */

import type { Contestant } from '../contestants.ts';
import { CallCounter } from '../stage/calls.ts';
import { cpuSeconds } from '../stage/processes.ts';
import type { Swarm } from '../stage/swarm.ts';
import type { Bench, Measure, Section } from '../types.ts';
import { startNomad, startTasks } from './nomad.ts';

const network = 'bench-start';
const tasks = 50;
/** Nomad has no overlay network. */
const bridged = `start.${tasks}.bridge.running`;
const states = ['running', 'removed'] as const;
type State = (typeof states)[number];

/** The work of all daemons for one task on an overlay network: title and unit. */
const work = {
  cpu: ['CPU time', 'ms'],
  all: ['system calls', ''],
  sendto: ['netlink requests', ''],
  setns: ['changes of namespace', ''],
  fsync: ['flushed files', ''],
} as const;

export const start: Section = {
  name: 'start',
  title: 'services from creation to running, and from removal to nothing',
  budgetSeconds: 300,
  measures: {
    ...timeMeasures(),
    [bridged]: { title: `${tasks} tasks running, dockerd’s bridge`, unit: 's', better: 'lower' },
    ...workMeasures(),
  },
  async run(bench) {
    const swarms: Swarm[] = [];
    for (const engine of bench.stage.engines) {
      await bench.attempt(`hosts of ${engine}`, async () => {
        const swarm = await bench.stage.swarm(engine);
        await swarm.createNetwork(network);
        swarms.push(swarm);
      });
    }
    await using made = new AsyncDisposableStack();
    const nomad = await startNomad(bench, made, 2);
    for (const round of bench.rounds()) {
      for (const swarm of swarms) await startAndRemove(bench, swarm, true, round);
      if (nomad === undefined) continue;
      await bench.attempt(`${tasks} tasks of Nomad`, async () =>
        bench.record(bridged, 'nomad', await startTasks(nomad, `many-${round}`, tasks)),
      );
    }
    for (const swarm of swarms.filter(({ engine }) => engine === 'skeind'))
      await startAndRemove(bench, swarm, false, 1);
    for (const swarm of swarms) {
      await bench.attempt(`removing the network of ${swarm.contestant}`, () => swarm.removeNetwork(network));
    }
  },
};

function timeMeasures(): Record<string, Measure> {
  return Object.fromEntries(
    [true, false].flatMap((overlay) =>
      states.map((state) => {
        const title = `${tasks} tasks ${state}, ${overlay ? 'overlay' : 'no network'}`;
        return [measureOf(state, overlay), { title, unit: 's', better: 'lower' as const }];
      }),
    ),
  );
}

function workMeasures(): Record<string, Measure> {
  return Object.fromEntries(
    states.flatMap((state) =>
      Object.entries(work).map(([name, [title, unit]]) => {
        const when = state === 'running' ? 'started' : 'removed';
        return [workMeasureOf(state, name), { title: `daemons’ ${title} per task ${when}`, unit, better: 'lower' }];
      }),
    ),
  );
}

function workMeasureOf(state: State, name: string): string {
  return `start.work.${state}.${name}`;
}

function measureOf(state: State, overlay: boolean): string {
  return `start.${tasks}.${overlay ? 'overlay' : 'none'}.${state}`;
}

async function startAndRemove(bench: Bench, swarm: Swarm, overlay: boolean, round: number): Promise<void> {
  const name = `many-${tasks}-${overlay ? 'overlay' : 'none'}-${round}`;
  const isDone = await bench.attempt(`${tasks} tasks of ${swarm.contestant}`, async () => {
    const wish = { name, replicas: tasks, ...(overlay ? { network } : {}) };
    const measure = async (state: State, action: () => Promise<void>): Promise<void> => {
      const run = (): Promise<void> => timed(bench, swarm.contestant, measureOf(state, overlay), action);
      await (overlay ? counted(bench, swarm, state, run) : run());
    };
    await measure('running', async () => {
      await swarm.createService(wish);
      await swarm.running(name, tasks);
    });
    await measure('removed', async () => {
      await swarm.removeService(name);
      await swarm.gone(name);
    });
  });
  // Removes leftovers that would disturb the next measurement, if there are any.
  if (!isDone) await swarm.removeService(name).catch(() => undefined);
}

/** Records what the daemons do during an action for each task. */
async function counted(bench: Bench, swarm: Swarm, state: State, action: () => Promise<void>): Promise<void> {
  const pids = swarm.hosts.map((host) => swarm.engines.pid(host));
  const cpuMs = (): number => pids.reduce((sum, pid) => sum + cpuSeconds(pid) * 1000, 0);
  using counter = new CallCounter(pids);
  const before = cpuMs();
  await action();
  for (const [name, count] of Object.entries({ cpu: cpuMs() - before, ...counter.read() })) {
    bench.record(workMeasureOf(state, name), swarm.contestant, count / tasks);
    bench.say(`${workMeasureOf(state, name)} ${swarm.contestant}: ${(count / tasks).toFixed(1)}`);
  }
}

/** Records how long an action takes, in seconds. */
export async function timed(
  bench: Bench,
  contestant: Contestant,
  measure: string,
  action: () => Promise<void>,
): Promise<void> {
  const begin = performance.now();
  await action();
  const seconds = (performance.now() - begin) / 1000;
  bench.record(measure, contestant, seconds);
  bench.say(`${measure} ${contestant}: ${seconds.toFixed(2)} s`);
}
