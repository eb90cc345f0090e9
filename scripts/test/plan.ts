/** Decides which test files a command runs, in which order, and how many at a time. */
import { globSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { readDurations } from './durations.ts';
import { readFixedSeeds } from './fixed-seeds.ts';

export const tiers = ['unit', 'quick', 'full'] as const;
export type Tier = (typeof tiers)[number];
export const isTier = (text: string): text is Tier => tiers.some((tier) => tier === text);

/** Two labs keep two processors busy. With more, each lasts longer, and its daemons and probes use more time. */
export const labsAtOnce = 2;
const timeoutMs = 20 * 60_000;

/** Parts of the paths of files that get no neighbours, in the gate and among the long tests. */
export const alone = [
  // Their daemons have to keep real deadlines, such as the default heartbeat. Busy neighbours would starve them.
  ...['.alone.', 'core/uncached'],
  ...['faults/distance', 'faults/flood.long', 'faults/nemesis-single', 'faults/restart-together'],
  // They load both processors on purpose.
  ...['faults/busy', '-faults.long'],
  // They keep two or three emulated machines busy, and each needs a processor to meet its timeouts.
  ...['cluster-wireguard', 'daemons', 'data-path', 'encryption', 'nat', 'nfs', 'oldest-kernel', 'systems'].map(
    (name) => `vm/${name}.long`,
  ),
];
const runsAlone = (file: string): boolean => alone.some((part) => file.includes(part));

/** @returns the first tier that has the file. The quick tier includes the unit tier. */
function tierOf(file: string): Tier | 'long' {
  if (file.endsWith('.long.ts')) return 'long';
  if (file.startsWith('e2e/')) return file.startsWith('e2e/quick/') ? 'quick' : 'full';
  if (file.endsWith('.slow.test.ts') || runsAlone(file)) return 'full';
  return file.endsWith('.host.test.ts') ? 'quick' : 'unit';
}

function belongsTo(tier: Tier | undefined, file: string): boolean {
  const own = tierOf(file);
  if (tier === undefined) return own !== 'long';
  return own === tier || (tier === 'quick' && own === 'unit');
}

/** @param parts selects the files whose path contains one of these. Empty selects all. */
const testFiles = (root: string, parts: readonly string[]): string[] =>
  globSync('{packages/*/src,scripts,e2e,bench}/**/*.{test,long}.ts', { cwd: root })
    .filter((file) => parts.length === 0 || parts.some((part) => file.includes(part)))
    .sort();

export interface Batch {
  /** The longest come first, so that none runs alone at the end. */
  readonly files: readonly string[];
  readonly atOnce: number;
  /** Those of the files that run one at a time beside the others. */
  readonly beside?: readonly string[];
  /** For each test. */
  readonly timeoutMs: number;
  /** Instead of the usual one. */
  readonly seed?: number;
}

/**
 * @param tier undefined selects all tiers.
 * @returns batches that run one after the other.
 */
export function planTests(root: string, tier: Tier | undefined, parts: readonly string[]): Batch[] {
  const durations = readDurations();
  const seconds = (file: string): number => durations[file] ?? 0;
  const all = testFiles(root, parts)
    .filter((file) => belongsTo(tier, file))
    .sort((a, b) => seconds(b) - seconds(a));
  const files = all.filter((file) => !runsAlone(file));
  const beside = tier === 'full' ? files.filter((file) => !file.startsWith('e2e/')) : [];
  // Most tests of packages wait for a part of their time.
  const atOnce = tier === 'unit' || tier === 'quick' ? 2 * availableParallelism() : labsAtOnce;
  const fixedSeeds = readFixedSeeds(root);
  return [
    { files, atOnce, beside: beside.length < files.length ? beside : [], timeoutMs },
    { files: all.filter(runsAlone), atOnce: 1, timeoutMs },
    ...all.flatMap((file) => (fixedSeeds[file] ?? []).map((seed) => ({ files: [file], atOnce: 1, timeoutMs, seed }))),
  ].filter((batch) => batch.files.length > 0);
}

export interface LongTest {
  readonly file: string;
  /** A seeded test of the gate that needs no lab. It plays one seed after the other. */
  readonly isRepeated: boolean;
}

/** `testStore` brings the properties that every store has. */
const seeded = /'fast-check'|\b(testSeed|seedOf|testStore)\b/;

/** @returns the `*.long.ts` files, and the files of the gate that have a long form or a seed. */
export function longTests(root: string, parts: readonly string[]): LongTest[] {
  return testFiles(root, parts).flatMap((file): LongTest[] => {
    if (tierOf(file) === 'long') return [{ file, isRepeated: false }];
    // The tests of the runner only quote these words.
    const text = file.startsWith('scripts/test/') ? '' : readFileSync(join(root, file), 'utf8');
    if (seeded.test(text)) return [{ file, isRepeated: !file.startsWith('e2e/') }];
    return /\bisLong\b/.test(text) ? [{ file, isRepeated: false }] : [];
  });
}

/** Each lane runs one file at a time, and then takes the first that is left. */
export interface Phase {
  readonly lanes: number;
  readonly tests: readonly LongTest[];
}

/** A file's last duration. Undefined if it has never passed. */
export type SecondsOf = (file: string) => number | undefined;

/** @returns phases that run one after the other. The longest files come first, after those of unknown duration. */
export function planLongTests(tests: readonly LongTest[], jobs: number, secondsOf: SecondsOf): Phase[] {
  const rank = ({ file }: LongTest): number => secondsOf(file) ?? Number.MAX_SAFE_INTEGER;
  const sorted = tests.toSorted((a, b) => rank(b) - rank(a));
  return [
    { lanes: jobs, tests: sorted.filter(({ file }) => !runsAlone(file)) },
    { lanes: 1, tests: sorted.filter(({ file }) => runsAlone(file)) },
  ].map((phase) => ({ ...phase, lanes: Math.min(phase.lanes, phase.tests.length) }));
}

/** @returns how long these tests take, without those of unknown duration. */
export function expectedSeconds(tests: readonly LongTest[], jobs: number, secondsOf: SecondsOf): number {
  let now = 0;
  for (const phase of planLongTests(tests, jobs, secondsOf)) {
    const ends = new Array<number>(phase.lanes).fill(now);
    for (const { file } of phase.tests) {
      const start = Math.min(...ends);
      ends[ends.indexOf(start)] = start + (secondsOf(file) ?? 0);
    }
    now = Math.max(now, ...ends);
  }
  return now;
}
