/**
 * Three real managers with hundreds of simulated workers over gRPC and TLS: a large deployment, and deaths of leaders. The
 * workers run the real agent, but no containers and no gossip. They share the machine with the managers.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { LargeSwarm, type ListedNode, managerHosts } from '../stage/large-swarm.ts';
import type { Bench, Measure, Section } from '../types.ts';

/** Each service has an overlay network of its own. */
const tasksPerService = 100;
/** One full collection of the leader's heap takes over a second, which would decide a shorter time. */
const restSeconds = 90;
/** Longer than the three heartbeats that a node may miss. */
const aftermathMs = 20_000;

const lower = (title: string, unit: string): Measure => ({ title, unit, better: 'lower' });

export const scale: Section = {
  name: 'scale',
  title: 'three managers with hundreds of simulated workers',
  budgetSeconds: 1500,
  measures: {
    'scale.workers': { title: 'simulated workers', unit: '', better: 'higher' },
    'scale.tasks': { title: 'their tasks, 100 on each overlay network', unit: '', better: 'higher' },
    'scale.join': lower('all workers joined', 's'),
    'scale.deploy': lower('all tasks running', 's'),
    'scale.deploy.leader': lower('CPU of the leader for each task', 'ms'),
    'scale.deploy.follower': lower('CPU of a follower for each task', 'ms'),
    'scale.rest.leader': lower('CPU of the leader at rest', '%'),
    'scale.memory.leader': lower('memory of the leader, with its etcd', 'MB'),
    'scale.memory.follower': lower('memory of a follower, with its etcd', 'MB'),
    'scale.reconnect': lower('all workers have a session after the leader’s death', 's'),
    'scale.down': lower('workers marked as down', ''),
    'scale.replaced': lower('tasks replaced', ''),
  },
  async run(bench) {
    await bench.stage.clear();
    await bench.attempt('managers of skein', () => measure(bench));
  },
};

async function measure(bench: Bench): Promise<void> {
  const { workers, tasks } = bench.options;
  await using swarm = bench.stage.keep(await LargeSwarm.start());
  // The logs go with the hosts, and only they can explain an election or a lost worker.
  using report = new DisposableStack();
  report.defer(() => {
    for (const warning of swarm.warnings()) bench.say(warning);
  });
  await swarm.prepare();
  await measureDeployment(bench, swarm);
  await restartManagers(swarm);
  bench.record('scale.workers', 'skein', workers);
  bench.record('scale.tasks', 'skein', tasks);

  const leader = await swarm.leader('node1');
  const follower = followerOf(leader);
  await sleep(aftermathMs);
  const settled = swarm.cpuSeconds(leader);
  await sleep(restSeconds * 1000);
  const rested = swarm.cpuSeconds(leader);
  await checkLeads(swarm, leader);
  bench.record('scale.rest.leader', 'skein', ((rested - settled) / restSeconds) * 100);

  for (const _round of bench.rounds()) {
    const victim = await swarm.leader(follower);
    await timed(bench, 'scale.reconnect', () => withNewSessions(swarm, () => swarm.kill(victim)));
    await sleep(aftermathMs);
    await swarm.restart(victim);
  }
  await recordLosses(bench, swarm, follower);
}

async function measureDeployment(bench: Bench, swarm: LargeSwarm): Promise<void> {
  const { workers, tasks } = bench.options;
  await timed(bench, 'scale.join', () => swarm.join(workers));
  const leader = await swarm.leader('node1');
  const roles = Object.entries({ leader, follower: followerOf(leader) });
  const before = roles.map(([, host]) => swarm.cpuSeconds(host));
  await timed(bench, 'scale.deploy', () => deploy(swarm, leader, tasks));
  await checkLeads(swarm, leader);
  for (const [index, [role, host]] of roles.entries()) {
    bench.record(`scale.deploy.${role}`, 'skein', ((swarm.cpuSeconds(host) - (before[index] ?? 0)) / tasks) * 1000);
    bench.record(`scale.memory.${role}`, 'skein', swarm.megabytes(host));
  }
}

/** Restarts the leader last, as in an upgrade. Afterwards, some workers reach the leader through another manager. */
async function restartManagers(swarm: LargeSwarm): Promise<void> {
  const leader = await swarm.leader('node1');
  for (const host of managerHosts) if (host !== leader) await swarm.restart(host);
  await withNewSessions(swarm, () => swarm.restart(leader));
}

const followerOf = (leader: string): string => managerHosts.find((host) => host !== leader) ?? '';

async function checkLeads(swarm: LargeSwarm, leader: string): Promise<void> {
  if ((await swarm.leader(followerOf(leader))) !== leader)
    throw new Error(`${leader} has lost the lead without a fault`);
}

async function timed(bench: Bench, id: string, action: () => Promise<void>): Promise<void> {
  const begin = performance.now();
  await action();
  const seconds = (performance.now() - begin) / 1000;
  bench.record(id, 'skein', seconds);
  bench.say(`${scale.measures[id]?.title}: ${seconds.toFixed(1)} s`);
}

/** Creates one service after the other, as `docker stack deploy` does, and waits until the leader counts all tasks as running. */
async function deploy(swarm: LargeSwarm, host: string, tasks: number): Promise<void> {
  for (let created = 0; created < tasks; created += tasksPerService) {
    const name = `scale-${created / tasksPerService}`;
    await swarm.call(host, 'POST', '/networks/create', { Name: name, Driver: 'overlay' });
    await swarm.call(host, 'POST', '/services/create', {
      Name: name,
      Mode: { Replicated: { Replicas: Math.min(tasksPerService, tasks - created) } },
      TaskTemplate: { ContainerSpec: { Image: 'ubuntu:latest' }, Networks: [{ Target: name }] },
    });
  }
  // The workers are asked first, because each listing costs the leader CPU time.
  await swarm.until(`the workers have ${tasks} tasks`, async () => (await swarm.agents()).tasks >= tasks);
  await swarm.until(`${tasks} tasks run`, async () => (await runningTasks(swarm, host)) >= tasks);
}

async function runningTasks(swarm: LargeSwarm, host: string): Promise<number> {
  const services = await swarm.call<{ ServiceStatus: { RunningTasks: number } }[]>(
    host,
    'GET',
    '/services?status=true',
  );
  return services.reduce((sum, { ServiceStatus }) => sum + ServiceStatus.RunningTasks, 0);
}

/** Ends the leader, and waits until each worker has a new session. */
async function withNewSessions(swarm: LargeSwarm, endLeader: () => Promise<void>): Promise<void> {
  const before = (await swarm.agents()).sessions;
  await endLeader();
  await swarm.until('all workers have a new session', async () => {
    const { connected, sessions } = await swarm.agents();
    return connected === before.length && sessions.every((count, index) => count > (before[index] ?? 0));
  });
}

/** Counts over the whole run, so a worker that the deployment has starved counts as well. */
async function recordLosses(bench: Bench, swarm: LargeSwarm, host: string): Promise<void> {
  const { tasks } = bench.options;
  const workers = (await swarm.call<ListedNode[]>(host, 'GET', '/nodes')).filter(({ ManagerStatus }) => !ManagerStatus);
  const down = swarm.markedDown();
  const isLost = ({ ID, Status }: ListedNode): boolean => down.has(ID) || Status.State !== 'ready';
  bench.record('scale.down', 'skein', workers.filter(isLost).length);
  bench.record('scale.replaced', 'skein', (await swarm.agents()).tasks - tasks);
  const running = await runningTasks(swarm, host);
  if (running < tasks) throw new Error(`${running} of ${tasks} tasks run after the leader's death`);
}
