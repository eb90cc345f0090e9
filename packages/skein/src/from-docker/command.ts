/** `skein migrate`: chooses what to do from the flags and the journal. */
import { existsSync, rmSync } from 'node:fs';
import { resolve } from 'node:path';
import { CommandError } from '../base/command-error.ts';
import { SkeinError } from '../base/index.ts';
import { type Flags, flagTable, parseLine } from '../cli/command/flags.ts';
import { flagLines } from '../cli/command/help.ts';
import { type Streams, withUsage } from '../cli/run.ts';
import { readMembership } from '../swarm/node/index.ts';
import { containersOf, infoOf, isInSwarm, untilRoleIsSettled } from './api.ts';
import { closeGaps, compare, findGaps } from './completion.ts';
import { examine } from './examination.ts';
import type { Finding } from './findings.ts';
import { checkFinish, finishStep, pathsToDelete } from './finish.ts';
import { type Gap, keyOf, stillOpen } from './gaps.ts';
import { defaultDirectory, Journal, type JournalRecord, lockHost } from './journal.ts';
import { Migration } from './migration.ts';
import { closeRecord, requireRecord, settleRecord } from './objects/index.ts';
import { nodesWithDockerd } from './order.ts';
import { makePlan } from './plan.ts';
import { counted, printPlan, printWayBack } from './report.ts';
import { checkWayBack } from './return-plan.ts';
import { stepsToDockerd } from './steps-to-dockerd.ts';
import { stepsToSkein, stopDockerd, stopStandalone } from './steps-to-skein.ts';
import { checkChange, checkComposeServices, checkSchedules, checkSwarm, checkWaiting } from './swarm-checks.ts';
import { Terminal } from './terminal.ts';

const path = 'skein migrate';
const usage = `${path} [OPTIONS]`;
const table = flagTable(`
  --abandon strings       Go on without this object that has not arrived or does not run, such as container/NAME
  --directory string=${defaultDirectory}  Directory of the journal
  --drop-setting strings  Go on without this key of dockerd's configuration
  --dry-run               Show what would happen, and change nothing
  --finish                Delete dockerd's images, containers and swarm; this makes the migration final
  --undo                  Return this host to dockerd, with the current state
  -y, --yes               Do not prompt for confirmation
`);

interface Request {
  readonly directory: string;
  readonly isDryRun: boolean;
  readonly flags: Flags;
  readonly terminal: Terminal;
}

const cannot = (why: string): SkeinError => new SkeinError('FailedPrecondition', why);

/** @returns the exit code. */
export async function runMigrate(argv: readonly string[], streams: Streams, summary: string): Promise<number> {
  const { flags, args, help } = withUsage(usage, path, () => parseLine(argv, table, true));
  if (help) {
    streams.out.write(`Usage:  ${usage}\n\n${summary}\n\nOptions:\n${flagLines(table)}\n`);
    return 0;
  }
  if (args.length > 0) throw new CommandError(`skein: '${path}' accepts no arguments`);
  if (flags.on('undo') && flags.on('finish')) throw new CommandError('skein: choose either --undo or --finish');
  if (flags.changed('drop-setting') && (flags.on('undo') || flags.on('finish')))
    throw new CommandError('skein: --drop-setting applies only to the way to Skein: leave it out');
  if (process.getuid?.() !== 0) throw new SkeinError('PermissionDenied', `${path} replaces a daemon: run it as root`);
  await using _lock = await lockHost();
  outliveTerminal(streams);
  const directory = resolve(flags.text('directory'));
  const request = { directory, isDryRun: flags.on('dry-run'), flags, terminal: new Terminal(streams, flags.on('yes')) };
  const journal = Journal.open(directory);
  if (!journal && flags.changed('abandon')) throw cannot('no migration has begun, so there is nothing to abandon');
  if (!flags.on('undo') && !flags.on('finish')) await migrate(request, journal);
  else if (!journal) throw cannot(`this host has no migration to undo or finish: ${directory} has no journal`);
  else await (flags.on('undo') ? undo : finish)(request, new Migration(journal, request.terminal));
  return 0;
}

/** A lost ssh connection or a closed pipe must not leave the host without an engine. */
function outliveTerminal({ out, err }: Streams): void {
  process.on('SIGHUP', () => {});
  for (const stream of [out, err]) stream.removeAllListeners('error').on('error', () => {});
}

function requireNoObstacle(findings: readonly Finding[], afterwards = 'Nothing was changed'): void {
  const count = new Set(findings.filter(({ blocks }) => blocks).map(({ text }) => text)).size;
  if (count > 0) throw cannot(`this host cannot move yet: ${counted(count, 'obstacle')}. ${afterwards}`);
}

/** @returns the keys that `--abandon` names, in full or without their kind. @throws CommandError for any other word. */
function abandonedOf({ flags }: Request, keys: readonly string[]): string[] {
  return flags.list('abandon').flatMap((word) => {
    const named = [...new Set(keys)].filter((key) => key === word || key.slice(key.indexOf('/') + 1) === word);
    if (named.length === 1) return named;
    const choices =
      keys.length > 0 ? `choose from ${[...new Set(keys)].join(', ')}` : 'nothing is missing, so leave it out';
    throw new CommandError(`skein: --abandon ${word} does not name one object: ${choices}`);
  });
}

const keysOf = (gaps: readonly Gap[]): string[] => gaps.map(({ kind, name }) => keyOf(kind, name));

/** @returns the user's earlier choices, and those of this run. @param keys of gaps that the journal may not know. */
function allAbandoned(request: Request, { record }: Journal, keys: readonly string[] = []): string[] {
  const { gaps = {}, abandoned = [] } = record;
  return [...new Set([...abandoned, ...abandonedOf(request, [...Object.keys(gaps), ...abandoned, ...keys])])];
}

function requireNoGap(terminal: Terminal, gaps: readonly Gap[], remedy: string): void {
  if (gaps.length === 0) return;
  terminal.section(
    'Missing',
    gaps.map(({ kind, name, why }) => `${kind} ${name} ${why}`),
  );
  const flags = keysOf(gaps)
    .map((key) => `--abandon ${key}`)
    .join(' ');
  throw cannot(`${remedy}\nTo do without ${gaps.length === 1 ? 'it' : 'them'}, add: ${flags}`);
}

async function migrate(request: Request, found: Journal | undefined): Promise<void> {
  const { directory, isDryRun, flags, terminal } = request;
  const phase = found?.record.phase;
  if (phase === 'to-dockerd') throw cannot(`this host is on its way back: continue with "${path} --undo"`);
  if (phase === 'finishing') throw cannot(`this host runs Skein: continue with "${path} --finish"`);
  let journal = found;
  if (phase === 'to-skein') terminal.print('An earlier run was interrupted. This one continues it.');
  if (!journal) {
    const plan = await makePlan(directory, flags.list('drop-setting'), terminal);
    printPlan(terminal, plan);
    requireNoObstacle(plan.findings);
    if (!isDryRun) {
      await terminal.confirm('\nThe containers of this host will restart.');
      journal = Journal.create(directory, plan.record);
    }
  }
  if (!journal || (isDryRun && phase !== 'on-skein'))
    return terminal.print(`Nothing was changed. To go ahead, run "${path}".`);
  const migration = new Migration(journal, terminal);
  const remedy = `Correct that and run "${path}" again, or return with "${path} --undo".`;
  const incomplete = `the move is incomplete. ${remedy}`;
  if (phase === 'on-skein') {
    if (!isDryRun) await migration.skeind.start();
    const gaps = await findGaps(migration, 'skeind');
    const abandoned = allAbandoned(request, journal, keysOf(gaps));
    if (isDryRun) requireNoGap(terminal, stillOpen(gaps, undefined, abandoned), incomplete);
    else journal.save({ abandoned, ...(gaps.length === 0 && { gaps: {} }) });
    if (isDryRun || (gaps.length === 0 && !journal.record.needsDoctor))
      return terminal.print('This host runs Skein already.', ...lastChoice);
    settleRecord(migration.move);
  } else {
    journal.save({ abandoned: allAbandoned(request, journal) });
    if (found) await checkAgain(migration);
    await migration.run(stepsToSkein, remedy);
  }
  if (found) await closeGaps(migration, 'skeind');
  requireNoGap(terminal, await compare(migration, 'skeind'), incomplete);
  const exitCode = await examine(migration);
  if (exitCode !== 0)
    throw new CommandError(
      `skein: everything has moved to Skein, but "skein doctor" does not pass. ${remedy}`,
      exitCode,
    );
  journal.save({ needsDoctor: false });
  terminal.print('This host runs Skein.', ...(await nextSteps(migration)), ...lastChoice);
}

/** Much time may have passed since the first run. Once dockerd has stopped for good, nothing changes any more. */
async function checkAgain(migration: Migration): Promise<void> {
  const { journal, swarm, terminal } = migration;
  if (journal.isDone(stopDockerd.name) || existsSync(swarm.retired) || !(await migration.answers('dockerd'))) return;
  // dockerd may have new containers, images and volumes by now.
  journal.save({ done: journal.record.done.filter((name) => name !== stopStandalone.name) });
  if (journal.record.nodeAddress === undefined) return;
  const state = await migration.readDockerSwarm(swarm.dockerd);
  const findings = [...checkChange(state), ...(state.objects ? checkSwarm(state.objects) : [])].filter(
    ({ blocks }) => blocks,
  );
  terminal.section(
    'Obstacles',
    findings.map(({ text }) => text),
  );
  requireNoObstacle(findings, `"${path} --undo" ends the migration`);
}

const lastChoice = [`"${path} --undo" returns it to dockerd, until "${path} --finish" deletes dockerd's files.`];

async function nextSteps(migration: Migration): Promise<string[]> {
  if (readMembership(migration.swarm.skeind) === undefined) return [];
  const state = await migration.readSkeinSwarm();
  if (!state.objects) return [`Next: continue with the next host. "${path} --dry-run" on a manager shows the order.`];
  const left = nodesWithDockerd(state);
  if (left.length > 0) return [`Next: run "${path}" on ${left.join(', ')}.`];
  return ['Next: all nodes run Skein. Give former managers their role back with "docker node promote".'];
}

async function undo(request: Request, migration: Migration): Promise<void> {
  const { isDryRun, terminal } = request;
  const { journal, skeind, swarm } = migration;
  const { phase } = journal.record;
  if (phase === 'finishing') throw cannot(`dockerd's files are being deleted: continue with "${path} --finish"`);
  const steps = stepsToDockerd(journal);
  // The record goes before the journal, in the last step or after it.
  if (journal.isDone(stopStandalone.name) && !journal.hasBegun(steps.at(-1)?.name ?? '')) requireRecord(migration.move);
  let abandoned: string[];
  if (phase === 'to-dockerd') {
    terminal.print('An earlier run was not completed. This one continues it.');
    abandoned = allAbandoned(request, journal);
  } else {
    const isAsked = phase === 'on-skein' && skeind.isRunning;
    if (isAsked) await untilRoleIsSettled(migration.engine('skeind'), swarm.skeind);
    const state = readMembership(swarm.skeind) && (await migration.readSkeinSwarm());
    const ofObjects = await checkWayBack(migration, isAsked);
    const chosen = abandonedOf(
      request,
      ofObjects.flatMap((each) => ('key' in each ? each.key : [])),
    );
    const findings = [
      ...(state ? checkChange(state) : []),
      ...[checkSchedules, checkWaiting, checkComposeServices].flatMap((check) =>
        state?.objects ? check(state.objects) : [],
      ),
      ...ofObjects.filter((each) => !('key' in each && chosen.includes(each.key))),
    ];
    printWayBack(terminal, state, isAsked ? await containersOf(migration.engine('skeind')) : [], findings);
    requireNoObstacle(findings);
    if (!isDryRun) await terminal.confirm('\nThe containers of this host will restart.');
    abandoned = chosen;
  }
  if (isDryRun) return terminal.print(`Nothing was changed. To go ahead, run "${path} --undo".`);
  if (phase === 'on-skein') settleRecord(migration.move);
  journal.save({ phase: 'to-dockerd', abandoned, ...(phase !== 'to-dockerd' && turningBack(journal)) });
  const remedy = `Correct that and run "${path} --undo" again.`;
  await migration.run(steps, remedy);
  if (phase === 'to-dockerd') await closeGaps(migration, 'dockerd');
  requireNoGap(terminal, await compare(migration, 'dockerd'), `the way back is incomplete. ${remedy}`);
  // It has the secrets of an earlier time.
  if (isInSwarm(await infoOf(migration.engine('dockerd')))) rmSync(swarm.retired, { recursive: true, force: true });
  await closeRecord(migration.move);
  journal.remove();
  terminal.print('This host runs dockerd.');
}

/** @returns the journal's fields for the start of the way back. Until Skein has arrived, dockerd's tasks still count. */
function turningBack(journal: Journal): Partial<JournalRecord> {
  const isLeftAlone = !journal.hasBegun(stopDockerd.name);
  const hasArrived = journal.record.phase === 'on-skein';
  return {
    gaps: undefined,
    swarmObjects: undefined,
    ...((hasArrived || isLeftAlone) && { tasks: [], runningTasks: [] }),
  };
}

async function finish(request: Request, migration: Migration): Promise<void> {
  const { isDryRun, terminal } = request;
  const { journal } = migration;
  const { phase } = journal.record;
  if (phase === 'to-skein' || phase === 'to-dockerd')
    throw cannot(`the last run was not completed: continue with "${path}${phase === 'to-dockerd' ? ' --undo' : ''}"`);
  await checkFinish(migration);
  if (phase === 'on-skein') {
    if (!(await migration.answers('skeind')))
      throw cannot('skeind does not answer, so it is unknown what has arrived: start it first');
    const gaps = await findGaps(migration, 'skeind');
    const lost = stillOpen(gaps, undefined, allAbandoned(request, journal, keysOf(gaps))).filter(
      ({ state }) => state === 'absent',
    );
    requireNoGap(
      terminal,
      lost,
      `this would delete what never arrived. Run "${path}" to try again. Nothing was changed.`,
    );
  }
  terminal.section('Deletes', pathsToDelete(migration));
  if (isDryRun) return terminal.print(`Nothing was changed. To go ahead, run "${path} --finish".`);
  await terminal.confirm(`\nAfterwards, "${path} --undo" no longer works.`);
  journal.save({ phase: 'finishing' });
  await migration.run([finishStep], `Correct that and run "${path} --finish" again.`);
  journal.remove();
  terminal.print('The migration is finished. From now on, "apt purge skein" deletes the volumes.');
}
