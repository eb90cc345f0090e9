/** `cluster reboot`: one host at a time, and only while the cluster is healthy. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../../base/command-error.ts';
import type { SwarmNode, Vacating } from '../../../base/engine-api/index.ts';
import { errorText } from '../../../base/errors.ts';
import type { Client } from '../../client/client.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';
import { patiently } from '../data/follow.ts';
import { followRebalancing, serviceOf } from '../service/rebalance.ts';
import { Daemon } from './daemon.ts';
import { readSwarm } from './join-plan.ts';
import { doctorObstacles, passingReport, surveyMembers, unlockKeyOf, untilActive } from './members.ts';
import { chosenNodes, rebootPlan } from './reboot-plan.ts';
import { announce, examine } from './report.ts';
import { nameOf, problemOf } from './roles.ts';
import type { Server } from './server.ts';

const pollMs = 500;
/** Time for one task to move, which may need its image first. */
const moveMs = 15 * 60_000;
/** Some servers test their memory for minutes. */
const bootMs = 15 * 60_000;
/** A host that lets ssh in for longer has ignored the order. */
const shutdownMs = 3 * 60_000;
const loginMs = 20_000;
const readBootId = 'cat /proc/sys/kernel/random/boot_id';
/** The timer lets ssh end first, so that a refusal differs from a broken connection. */
const orderReboot = 'systemd-run --quiet --collect --on-active=1 --timer-property=AccuracySec=100ms systemctl reboot';

export interface RebootOptions {
  readonly isDryRun: boolean;
  /** Checks of the doctor. */
  readonly skip: readonly string[];
}

interface Member {
  readonly server: Server;
  readonly node: SwarmNode;
}

/** How far the command has come with a host. */
interface Progress {
  stage: 'untouched' | 'vacating' | 'rebooting' | 'booted';
  /** The services whose tasks have left it. */
  readonly moved: Set<string>;
}

interface Run {
  readonly context: Context;
  readonly manager: Daemon;
  readonly unlockKey: string;
  readonly skip: readonly string[];
}

export async function rebootCluster(
  context: Context,
  references: readonly string[],
  { isDryRun, skip }: RebootOptions,
): Promise<void> {
  const { out, err, signal } = context;
  using owner = new DisposableStack();
  const manager = owner.use(new Daemon(context.client.host, context));
  const existing = await readSwarm(manager);
  const nodes = chosenNodes(existing.nodes, references);
  const hosts = await surveyMembers(context, nodes, owner);
  const members = [];
  const notes = [];
  for (const [index, { server }] of hosts.entries()) {
    const node = nodes[index] ?? {};
    members.push({ server, node, tasks: await manager.ask((client) => readPlan(client, node)) });
    notes.push(...(await server.daemon.ask((client) => containerNotes(client, node))));
  }
  out.write('Running the doctor\n');
  const report = await manager.ask((client) => examine(client, skip));
  const plan = rebootPlan(existing.nodes, members);
  const obstacles = [...plan.obstacles, ...doctorObstacles(report)];
  if (!announce(context, { ...plan, notes: [...plan.notes, ...notes], obstacles }, isDryRun)) return;
  const run = { context, manager, skip, unlockKey: await unlockKeyOf(context, existing) };
  for (const [index, member] of members.entries()) {
    const progress: Progress = { stage: 'untouched', moved: new Set() };
    try {
      await rebootHost(run, member, progress);
    } catch (error) {
      const state = await stopAt(context, member, progress, members.slice(index + 1));
      if (signal.aborted) err.write(`Interrupted.\n${state}\n`);
      signal.throwIfAborted();
      throw new CommandError(`${errorText(error)}\n${state}`, 1, { cause: error });
    }
  }
  out.write(`Rebooted ${nodes.map(nameOf).join(', ')}. The doctor passes.\n`);
}

const readPlan = (client: Client, node: SwarmNode): Promise<Vacating> => client.get(`/skein/nodes/${node.ID}/vacate`);

async function containerNotes(client: Client, node: SwarmNode): Promise<string[]> {
  const names = (await client.list('/containers/json'))
    .filter(({ Labels }) => !Labels?.['com.docker.swarm.task.id'])
    .map(({ Names }) => Names?.[0]?.slice(1));
  if (names.length === 0) return [];
  return [
    `standalone containers stop with ${nameOf(node)}, and start again only with a restart policy: ${names.join(', ')}`,
  ];
}

async function rebootHost(run: Run, member: Member, progress: Progress): Promise<void> {
  const { context, manager, unlockKey, skip } = run;
  const { server, node } = member;
  const say = (text: string): unknown => context.out.write(`${server.name}: ${text}\n`);
  const untilHealthy = (failure: string, expected: ReadonlyMap<string, number>): Promise<void> =>
    manager.until(failure, async (client) => {
      return (await client.list('/nodes')).map(problemOf).find(Boolean) ?? (await missingTasks(client, expected));
    });
  await untilHealthy('the cluster is not healthy', new Map());
  const expected = await manager.ask(runningTasks);
  const bootId = await server.run(readBootId, loginMs);
  progress.stage = 'vacating';
  const { Staying } = await vacate(run, member, progress.moved);
  for (const { ServiceID, Ends } of Staying) if (Ends) expected.delete(ServiceID);
  await untilHealthy('the cluster is not healthy', expected);
  say('rebooting');
  progress.stage = 'rebooting';
  await server.run(orderReboot, loginMs);
  await untilBooted(context, server, bootId);
  progress.stage = 'booted';
  say('waiting until it is healthy');
  // The reboot has ended these connections, perhaps without a word.
  for (const daemon of [manager, server.daemon]) daemon[Symbol.dispose]();
  await untilActive(server, node, unlockKey);
  await untilHealthy(`the cluster has not recovered from the reboot of ${server.name}`, expected);
  if (progress.moved.size > 0) say('spreading the tasks again');
  await spread(run, [...progress.moved]);
  progress.moved.clear();
  say('running the doctor');
  await passingReport(context, manager, skip);
  say('rebooted');
}

/** @returns the running tasks of each service that has all of them, by its ID. Jobs end by themselves. */
async function runningTasks(client: Client): Promise<Map<string, number>> {
  const services = await client.list('/services', { query: { status: true } });
  return new Map(
    services
      .filter(({ Spec }) => Spec?.Mode?.Replicated || Spec?.Mode?.Global)
      .map(({ ID, ServiceStatus: status }) => [
        ID ?? '',
        Math.min(Number(status?.RunningTasks ?? 0), Number(status?.DesiredTasks ?? 0)),
      ]),
  );
}

async function missingTasks(client: Client, expected: ReadonlyMap<string, number>): Promise<string | undefined> {
  for (const { ID, Spec, ServiceStatus: status } of await client.list('/services', { query: { status: true } })) {
    const [running, wanted] = [
      Number(status?.RunningTasks ?? 0),
      Math.min(expected.get(ID ?? '') ?? 0, Number(status?.DesiredTasks ?? 0)),
    ];
    if (running < wanted)
      return `${Spec?.Name} runs ${running} of ${wanted} tasks: see "${program} service ps ${Spec?.Name}"`;
  }
  return undefined;
}

/** Waits until the host's tasks without data run on other nodes, and have been watched there. */
async function vacate({ context, manager }: Run, { server, node }: Member, moved: Set<string>): Promise<Vacating> {
  const { out, signal } = context;
  const ask = <Result>(request: (client: Client) => Promise<Result>) => patiently(context, () => manager.ask(request));
  let [shown, since] = ['', performance.now()];
  for (; ; await sleep(pollMs, undefined, { signal })) {
    const step = await ask((client) => client.post(`/skein/nodes/${node.ID}/vacate`));
    for (const { Name } of step.Moving) moved.add(serviceOf(Name));
    if (step.Obstacles.length > 0) throw new CommandError(step.Obstacles.join('\n'));
    if (step.Moving.length === 0) return step;
    const text = `moving ${step.Moving.map(({ Name }) => Name).join(', ')}`;
    if (text !== shown) {
      out.write(`${server.name}: ${text}\n`);
      [shown, since] = [text, performance.now()];
    } else if (performance.now() - since > moveMs) {
      const causes = step.Moving.map(({ Name, Message }) => `\n  ${Name}: ${Message}`).join('');
      throw new CommandError(`${server.name} is still ${text} after ${moveMs / 60_000} minutes${causes}`);
    }
  }
}

/** A host that answers may not have begun to shut down, so only a new boot ID counts. */
async function untilBooted({ signal }: Context, server: Server, formerId: string): Promise<void> {
  for (const began = performance.now(); ; await sleep(4 * pollMs, undefined, { signal })) {
    const answer = await server.run(readBootId, loginMs).then(
      (id) => ({ id }),
      (error: unknown) => ({ error }),
    );
    signal.throwIfAborted();
    const waitedMs = performance.now() - began;
    if ('id' in answer && answer.id !== formerId) return;
    if ('id' in answer && waitedMs > shutdownMs)
      throw new CommandError(`${server.name} has not shut down: see "systemctl list-jobs" and "systemd-inhibit" there`);
    if ('error' in answer && waitedMs > bootMs)
      throw new CommandError(
        `${server.name} has not booted within ${bootMs / 60_000} minutes: ${errorText(answer.error)}`,
      );
  }
}

async function spread({ context, manager }: Run, moved: readonly string[]): Promise<void> {
  const present = (await manager.ask((client) => client.list('/services'))).map(({ Spec }) => Spec?.Name);
  const Services = moved.filter((name) => present.includes(name));
  if (Services.length === 0) return;
  const body = { Services, DryRun: false, OneAtATime: true } as const;
  const { Tasks, Skipped } = await manager.ask((client) => client.post('/skein/rebalance', { body }));
  const read = () => patiently(context, () => manager.ask((client) => client.get('/skein/rebalance')));
  if (Tasks.length > 0) await followRebalancing(context, read, true);
  if (Skipped.length > 0)
    throw new CommandError(Skipped.map(({ Service, Reason }) => `cannot spread ${Service}: ${Reason}`).join('\n'));
}

/** Lets a host that will not reboot take tasks again. @returns what has happened, and how to go on. */
async function stopAt(context: Context, member: Member, { stage, moved }: Progress, later: readonly Member[]) {
  const name = nameOf(member.node);
  const states = {
    untouched: `${name} has not rebooted.`,
    vacating: `${name} has not rebooted, and ${stage === 'vacating' ? await release(context, member.node) : ''}.`,
    rebooting: `${name} may be rebooting. It takes tasks again when it is back. With autolock, unlock it then.`,
    booted: `${name} has rebooted.`,
  };
  const left = [...(stage === 'untouched' || stage === 'vacating' ? [member] : []), ...later];
  return [
    states[stage],
    ...(moved.size > 0
      ? [`To spread the tasks again, run "${program} service rebalance ${[...moved].join(' ')}".`]
      : []),
    ...(left.length > 0
      ? [`To continue, run "${program} cluster reboot ${left.map(({ node }) => nameOf(node)).join(' ')}".`]
      : []),
  ].join('\n');
}

/** It has a connection of its own, which outlasts Ctrl-C. */
async function release(context: Context, { ID }: SwarmNode): Promise<string> {
  using manager = new Daemon(context.client.host, { ...context, signal: new AbortController().signal });
  return await manager
    .ask((client) => client.send(`/skein/nodes/${ID}/vacate/cancel`), loginMs)
    .then(
      () => 'takes tasks again',
      (error: unknown) => `takes tasks again within a minute (${errorText(error)})`,
    );
}
