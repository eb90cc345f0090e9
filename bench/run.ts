/** `npm run bench`: runs the sections, prints the tables, and publishes the run or writes it elsewhere. See README.md. */

import { realpathSync } from 'node:fs';
import { basename, join } from 'node:path';
import { parseOptions, usage } from './options.ts';
import { Probe } from './probe.ts';
import { checkout, documents, writeDocuments } from './render/documents.ts';
import { goalTable, resultTable } from './render/tables.ts';
import { amended, commit, describeMachine, type Run, readRun, writeRun } from './results.ts';
import { runSection } from './section.ts';
import { sections } from './sections/index.ts';
import { removeLabs } from './stage/lab-name.ts';
import { Stage } from './stage/stage.ts';
import type { Section } from './types.ts';

const options = parseOptions(process.argv.slice(2));
const started = performance.now();
/** Above this load average, other processes disturb the results. */
const quietLoad = 0.5;
const published = join(checkout, 'bench/results');
/** The run is saved here after each section. git ignores the default, so the checkout stays clean until the end. */
const saved = options.output ?? join(checkout, 'node_modules/.cache/bench');
const flags = options.variant ?? (options.against === undefined ? '--fast-path=off' : '');
const say = (text: string): void => {
  const seconds = Math.round((performance.now() - started) / 1000);
  console.log(`${String(Math.floor(seconds / 60)).padStart(2)}:${String(seconds % 60).padStart(2, '0')} ${text}`);
};

function chosen(): Section[] {
  const unknown = options.only.filter((name) => !sections.some((section) => section.name === name));
  if (unknown.length > 0)
    throw new Error(`no section ${unknown.join(', ')}; there are ${sections.map(({ name }) => name).join(', ')}`);
  return sections.filter(({ name }) => options.only.length === 0 || options.only.includes(name));
}

/** @throws Error if the run is to be published, and the checkout is not its clean commit. */
function checkCommit(run: Run): void {
  if (options.output !== undefined) return;
  const now = commit();
  if (now.endsWith('-dirty'))
    throw new Error('only a clean commit is published: commit the changes, or add --output DIRECTORY');
  if (now !== run.commit) throw new Error(`the run in ${saved} is of commit ${run.commit}, but this is ${now}`);
}

function newRun(): Run {
  const variant = options.against === undefined ? flags : `of ${basename(options.against)} ${flags}`.trim();
  return { date: new Date().toISOString(), commit: commit(), machine: describeMachine(), variant, sections: {} };
}

/** Runs the sections that the run lacks, in order. */
async function measure(run: Run): Promise<void> {
  const { cpu, cores, loadBefore } = run.machine;
  say(`${cpu}, ${cores} CPUs, load ${loadBefore}; saving to ${saved}`);
  if (loadBefore > quietLoad) say('the machine is not quiet: of its rates and times, trust the CPU costs alone');
  using probe = Probe.build();
  const { against, variant } = options;
  const command = against === undefined ? undefined : realpathSync(join(against, 'packages/skein/bin/skein'));
  await using stage = new Stage({ flags, command, isChosen: (against ?? variant) !== undefined }, say);
  let isInterrupted = false;
  const interrupt = (): void => {
    isInterrupted = true;
    say('interrupted: taking the hosts down; --resume continues with the next section');
    void stage.clear().finally(() => {
      removeLabs();
      probe[Symbol.dispose]();
      process.exit(130);
    });
  };
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  for (const section of chosen().filter(({ name }) => !(name in run.sections))) {
    // This stays if the process ends here, so that a resumed run names the section and does not try it again.
    run.sections[section.name] = { seconds: 0, failures: [`${section.name}: interrupted`], values: {} };
    writeRun(saved, run);
    const result = await runSection(section, { options, stage, probe, say });
    // The handler ends the process when the hosts are down.
    if (isInterrupted) await new Promise(() => undefined);
    run.sections[section.name] = result;
    writeRun(saved, run);
  }
}

function report(run: Run): void {
  console.log(`\n${resultTable(run, 'text')}\n\n${goalTable(run.sections)}\n`);
  const failures = Object.values(run.sections).flatMap((result) => result.failures);
  for (const failure of failures) console.log(`FAILED ${failure}`);
  process.exitCode = failures.length > 0 ? 1 : 0;
}

if (options.help) console.log(usage);
else if (options.list) for (const { name, title } of sections) console.log(`${name.padEnd(10)}${title}`);
else if (options.render) {
  const run = readRun(options.output ?? published);
  report(run);
  writeDocuments(options.output ?? checkout, run);
} else {
  const run = options.resume ? readRun(saved) : newRun();
  checkCommit(run);
  const whole = (): Run => (options.amend ? amended(readRun(published), run) : run);
  documents(whole()); // A page that cannot be written shows now, not after the measurements.
  await measure(run);
  report(run);
  checkCommit(run);
  const result = whole();
  writeRun(options.output ?? published, result);
  writeDocuments(options.output ?? checkout, result);
  say(options.output === undefined ? 'published: commit the changed files' : `written to ${options.output}`);
}
