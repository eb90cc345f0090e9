/**
 * `npm run bench`: runs the sections, prints the table, and writes results, tables and chart. See docs/benchmarks.md.
 */

import { realpathSync } from 'node:fs';
import { basename, join } from 'node:path';
import { parseOptions, usage } from './options.ts';
import { Probe } from './probe.ts';
import { writeDocuments } from './render/documents.ts';
import { goalTable, resultTable } from './render/tables.ts';
import { commit, describeMachine, type Results, readResults, writeResults } from './results.ts';
import { runSection } from './section.ts';
import { sections } from './sections/all.ts';
import { Stage } from './stage/stage.ts';
import type { Section } from './types.ts';

const options = parseOptions(process.argv.slice(2));
const started = performance.now();
/** Above this load average, other processes disturb the results. */
const quietLoad = 0.5;
const say = (text: string): void => {
  const seconds = Math.round((performance.now() - started) / 1000);
  console.log(`${String(Math.floor(seconds / 60)).padStart(2)}:${String(seconds % 60).padStart(2, '0')} ${text}`);
};

function chosen(): Section[] {
  const unknown = options.only.filter((name) => !sections.some((section) => section.name === name));
  if (unknown.length > 0)
    throw new Error(`no section ${unknown.join(', ')}; there are ${sections.map(({ name }) => name).join(', ')}`);
  return sections.filter(({ name, onRequest }) =>
    options.only.length === 0 ? !onRequest : options.only.includes(name),
  );
}

/** Runs the sections in order. @returns the results of this run. */
async function measure(): Promise<Results> {
  const results: Results = {};
  const machine = describeMachine();
  say(`${machine.cpu}, ${machine.cores} CPUs, load ${machine.loadBefore}`);
  if (machine.loadBefore > quietLoad)
    say('the machine is not quiet: of its rates and times, trust the CPU costs alone');
  using probe = Probe.build();
  const against = process.env.BENCH_AGAINST;
  const flags = options.variant ?? (against === undefined ? '--fast-path=off' : '');
  const command = against === undefined ? undefined : realpathSync(join(against, 'packages/skein/bin/skein'));
  const variant = against === undefined ? flags : `of ${basename(against)} ${flags}`.trim();
  await using stage = new Stage({ flags, command, isChosen: (against ?? options.variant) !== undefined }, say);
  const interrupt = (): void => {
    say('interrupted: taking the hosts down');
    void stage.clear().finally(() => process.exit(130));
  };
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  for (const section of chosen()) {
    const result = await runSection(section, { options, stage, probe, say });
    results[section.name] = { date: new Date().toISOString(), commit: commit(), machine, variant, ...result };
    // Written after each section, so that an interrupted run keeps its results.
    writeResults(options.results, { ...readResults(options.results), ...results });
  }
  return results;
}

if (options.help) console.log(usage);
else if (options.list) for (const { name, title } of sections) console.log(`${name.padEnd(10)}${title}`);
else {
  const results = options.render ? readResults(options.results) : await measure();
  console.log(`\n${resultTable(results, 'text')}\n\n${goalTable(results, 'text')}\n`);
  writeDocuments(options.docs, readResults(options.results));
  const failures = Object.values(results).flatMap((result) => result.failures);
  for (const failure of failures) console.log(`FAILED ${failure}`);
  say(`results in ${options.results}, tables and chart in ${options.docs}`);
  process.exitCode = failures.length > 0 ? 1 : 0;
}
