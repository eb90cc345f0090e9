/** `npm run simulate`. docs/internals/simulation.md has the flags. */
import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { refuse } from '../../scripts/test/command.ts';
import { fixedSeedsFile, fixSeed, readFixedSeeds } from '../../scripts/test/fixed-seeds.ts';
import { plant } from './planted-faults.ts';
import type { Plan } from './scenario.ts';
import { missedMeetings, Verdicts } from './verdicts.ts';

const options = {
  seed: { type: 'string', multiple: true },
  minutes: { type: 'string' },
  stories: { type: 'boolean' },
  story: { type: 'string', multiple: true },
  plant: { type: 'string' },
  verbose: { type: 'boolean' },
  debug: { type: 'boolean' },
  'keep-going': { type: 'boolean' },
} as const;
const { values } = parseArgs({ options });
const seeds = (values.seed ?? [String(randomInt(10 ** 8))]).map((text) =>
  /^\d{1,9}$/.test(text) ? Number(text) : refuse(`--seed is "${text}": use a whole number of up to nine digits`),
);
if (!(Number(values.minutes ?? 1) > 0)) refuse(`--minutes is "${values.minutes}": use a number above 0`);
const isSearch = values.minutes !== undefined;
const [root, player] = [join(import.meta.dirname, '../..'), 'e2e/simulation/main.ts'];
/** The latest first. With `--seed`, a search continues an earlier one. */
const failedSeeds = isSearch && !values.seed ? (readFixedSeeds(root)[player] ?? []).toReversed() : [];

if (values.plant !== undefined) plant(values.plant);
// In this order: the product has to find the models.
const { reportOf, runSeed, textOf } = await import('./run.ts');
const { stories } = await import('./stories.ts');

function* wanted(): Generator<{ name: string; seed: number; plan?: Plan }> {
  const names = values.story ?? Object.keys(stories);
  if (values.stories || values.story !== undefined)
    for (const name of names)
      yield {
        name,
        seed: 1,
        plan: stories[name] ?? refuse(`--story is "${name}": use one of ${Object.keys(stories).join(', ')}`),
      };
  else for (const seed of [...failedSeeds, ...seeds]) yield { name: `seed ${seed}`, seed };
  const end = performance.now() + Number(values.minutes ?? 0) * 60_000;
  for (let seed = Math.max(...seeds) + 1; performance.now() < end; seed++) yield { name: `seed ${seed}`, seed };
}

// A search that crashes can be repeated, too.
if (isSearch) console.log(`the search replays ${failedSeeds.length} seeds, and then begins with seed ${seeds[0]}`);
const [counts, verdicts] = [new Map<string, number>(), new Verdicts()];
let [runs, failures, longestRestMs] = [0, 0, 0];
for (const { name, seed, plan } of wanted()) {
  const result = await runSeed(seed, { ...plan, showsDebug: values.debug });
  const { failure, digest } = result;
  runs++;
  failures += Number(failure !== undefined);
  longestRestMs = Math.max(longestRestMs, result.longestRestMs);
  verdicts.add(result.verdicts);
  for (const [what, count] of result.counts) counts.set(what, (counts.get(what) ?? 0) + count);
  if (values.verbose || values.debug) console.log(textOf(result.lines));
  else if (failure && !values['keep-going']) console.log(reportOf(result));
  if (failure) console.log(`${name} breaks the rule "${failure.rule}": ${failure.text}`);
  else if (!isSearch) console.log(`${name} keeps all rules; its history has the digest ${digest}`);
  if (failure && isSearch && plan === undefined && values.plant === undefined) {
    fixSeed(root, player, seed);
    console.log(`later searches begin with it: commit ${fixedSeedsFile}`);
  }
  if (failure && !values['keep-going']) break;
}

// A search that has ended early has a better reason to fail.
const complaints = isSearch && failures === 0 ? [...verdicts.complaints(), ...missedMeetings(counts)] : [];
if (isSearch) {
  for (const [what, count] of [...counts].sort()) console.log(`${String(count).padStart(8)}  ${what}`);
  console.log([...verdicts.lines(), ...complaints].join('\n'));
  console.log(`${runs} runs, ${failures} failed; coming to rest took up to ${Math.round(longestRestMs / 1000)} s`);
}
process.exitCode = failures + complaints.length > 0 ? 1 : 0;
