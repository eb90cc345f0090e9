/** `skein migrate`: chooses what to do from the flags and the journal. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { CommandError } from '../cli/command/errors.ts';
import { type Flags, flagTable, parseLine } from '../cli/command/flags.ts';
import { flagLines } from '../cli/command/help.ts';
import { run, type Streams, withUsage } from '../cli/run.ts';
import { SkeinError } from '../common/index.ts';
import { readMembership } from '../swarm/node/index.ts';
import { containersOf, untilRoleIsSettled } from './api.ts';
import { stepsToDockerd } from './back.ts';
import { type Finding, refusal } from './findings.ts';
import { checkFinish, finishStep, pathsToDelete } from './finish.ts';
import { defaultDirectory, Journal, lockHost } from './journal.ts';
import { Migration } from './migration.ts';
import { nodesWithDockerd } from './order.ts';
import { makePlan } from './plan.ts';
import { counted, printPlan, printWayBack } from './report.ts';
import { checkChange } from './swarm-checks.ts';
import { Terminal } from './terminal.ts';
import { stepsToSkein } from './there.ts';

const path = 'skein migrate';
const usage = `${path} [OPTIONS]`;
const table = flagTable(`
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

async function migrate({ directory, isDryRun, flags, terminal }: Request, found: Journal | undefined): Promise<void> {
  const phase = found?.record.phase;
  if (phase === 'to-dockerd') throw cannot(`this host is on its way back: continue with "${path} --undo"`);
  if (phase === 'finishing') throw cannot(`this host runs Skein: continue with "${path} --finish"`);
  if (phase === 'on-skein') return terminal.print('This host runs Skein already.', ...lastChoice);
  let journal = found;
  if (journal) terminal.print('An earlier run was interrupted. This one continues it.');
  else {
    const plan = await makePlan(directory, flags.list('drop-setting'), terminal);
    printPlan(terminal, plan);
    requireNoObstacle(plan.findings);
    if (!isDryRun) {
      await terminal.confirm('\nThe containers of this host will restart.');
      journal = Journal.create(directory, plan.record);
    }
  }
  if (isDryRun || !journal) return terminal.print(`Nothing was changed. To go ahead, run "${path}".`);
  const migration = new Migration(journal, terminal);
  if (found) await checkAgain(migration);
  await migration.run(stepsToSkein, `Correct that and run "${path}" again, or return with "${path} --undo".`);
  journal.update({ phase: 'on-skein' });
  await run(['--host', `unix://${journal.record.skeind.socket}`, 'doctor'], terminal.streams);
  terminal.print('This host runs Skein.', ...(await nextSteps(migration)), ...lastChoice);
}

/** Much time may have passed since the first run. Once dockerd has stopped, nothing changes any more. */
async function checkAgain(migration: Migration): Promise<void> {
  const { journal, swarm, terminal } = migration;
  if (journal.record.nodeAddress === undefined || !migration.dockerd.isRunning || existsSync(swarm.retired)) return;
  const state = await migration.readDockerSwarm(swarm.dockerd);
  const findings = checkChange(state);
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

async function undo({ isDryRun, terminal }: Request, migration: Migration): Promise<void> {
  const { journal, skeind, swarm } = migration;
  const { phase } = journal.record;
  if (phase === 'finishing') throw cannot(`dockerd's files are being deleted: continue with "${path} --finish"`);
  if (phase === 'to-dockerd') terminal.print('An earlier run was interrupted. This one continues it.');
  else {
    const isAsked = phase === 'on-skein' && skeind.isRunning;
    if (isAsked) await untilRoleIsSettled(migration.engine('skeind'), swarm.skeind);
    const state = readMembership(swarm.skeind) && (await migration.readSkeinSwarm());
    const findings = [
      ...(state ? checkChange(state) : []),
      ...(migration.dockerd.isInstalled ? [] : [refusal('dockerd is missing: install it again')]),
    ];
    printWayBack(terminal, state, isAsked ? await containersOf(migration.engine('skeind')) : [], findings);
    requireNoObstacle(findings);
    if (!isDryRun) await terminal.confirm('\nThe containers of this host will restart.');
  }
  if (isDryRun) return terminal.print(`Nothing was changed. To go ahead, run "${path} --undo".`);
  journal.update({ phase: 'to-dockerd' });
  await migration.run(stepsToDockerd(journal), `Correct that and run "${path} --undo" again.`);
  journal.remove();
  terminal.print('This host runs dockerd.');
}

async function finish({ isDryRun, terminal }: Request, migration: Migration): Promise<void> {
  const { journal } = migration;
  const { phase } = journal.record;
  if (phase === 'to-skein' || phase === 'to-dockerd')
    throw cannot(`the last run was interrupted: continue with "${path}${phase === 'to-dockerd' ? ' --undo' : ''}"`);
  await checkFinish(migration);
  terminal.section('Deletes', pathsToDelete(migration));
  if (isDryRun) return terminal.print(`Nothing was changed. To go ahead, run "${path} --finish".`);
  await terminal.confirm(`\nAfterwards, "${path} --undo" no longer works.`);
  journal.update({ phase: 'finishing' });
  await migration.run([finishStep], `Correct that and run "${path} --finish" again.`);
  journal.remove();
  terminal.print('The migration is finished. From now on, "apt purge skein" deletes the volumes.');
}
