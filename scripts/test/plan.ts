/** Decides which test files belong to which tier, and how many of them run at a time. */
import { globSync, statSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { resolve } from 'node:path';

/** `npm test` runs the quick tier, and `npm run test:full` runs the rest. */
export type Tier = 'quick' | 'full';
export const isTier = (text: string): text is Tier => text === 'quick' || text === 'full';

interface Group {
  readonly tier: Tier;
  readonly atOnce: number;
  /** Patterns of paths. Files start in the order of the patterns, so the slowest come first. */
  readonly patterns: readonly string[];
  /** The group only gets the files that no other group names, and that no earlier rest has taken. */
  readonly isRest?: true;
}

const e2e = (...names: string[]): string[] => names.map((name) => `e2e/${name}.test.ts`);
const skein = (...names: string[]): string[] => names.map((name) => `packages/skein/src/${name}.test.ts`);
const processors = availableParallelism();

const groups: readonly Group[] = [
  // The labs, and many of the others, mostly wait.
  {
    tier: 'quick',
    atOnce: processors + 1,
    patterns: [...e2e('walkthrough', 'confinement'), '{packages/*/src,scripts}/**/*.test.ts'],
    isRest: true,
  },
  // Emulated machines, and tests of packages that take more than about ten seconds.
  {
    tier: 'full',
    atOnce: Math.min(processors, 3),
    patterns: [
      ...e2e('vm/daemons', 'vm/*'),
      'packages/gossip/src/simulation/{thousand,cluster}.test.ts',
      ...skein('swarm/node/{managers,locked-managers,audit,node,root-rotation}', 'swarm/store/store'),
      ...skein('swarm/replication/{chaos,replication,election}', 'swarm/manager/server/flood'),
      ...skein(
        'container/{runtime,shared-shims,hostile}',
        'network/{driver,fast-path/fast-path,guard/guard,egress/egress}',
      ),
      ...skein('lab/faults/faults', 'traffic/{history,kernel/counters}', 'migration/swarm/large-log'),
    ],
  },
  // Each file builds a lab. More than three labs overload two processors.
  {
    tier: 'full',
    atOnce: 3,
    patterns: e2e('interop-*', 'migrat*', 'package', 'hosts', 'upgrade-*', 'managers*', '**/*'),
    isRest: true,
  },
  // These count lost requests and packets, or have deadlines.
  {
    tier: 'full',
    atOnce: 2,
    patterns: e2e('real-stack', 'compose-project', 'application', 'lifecycle', 'services', 'restart', 'lookups'),
  },
  // These compare the state of the whole machine, or measure time.
  { tier: 'full', atOnce: 1, patterns: e2e('soak', 'leftovers', 'kills', 'deaths', 'support/load') },
];

export interface Batch {
  readonly files: readonly string[];
  readonly atOnce: number;
}

/**
 * @param tier undefined selects both.
 * @param parts selects the files whose path contains one of these. Empty selects all.
 * @returns batches of files, to be run one after the other.
 */
export function planTests(root: string, tier: Tier | undefined, parts: readonly string[]): Batch[] {
  const size = (file: string): number => statSync(resolve(root, file)).size;
  const find = (pattern: string): string[] => {
    const files = globSync(pattern, { cwd: root });
    if (files.length === 0) throw new Error(`no test file matches ${pattern}: correct scripts/test/plan.ts`);
    // Large files tend to take longest. They start first, so that none runs alone at the end.
    return files.sort().sort((a, b) => size(b) - size(a));
  };
  const filesOf = (group: Group): string[] => {
    const others = groups.filter((other, index) => group.isRest && (!other.isRest || index < groups.indexOf(group)));
    const taken = new Set(others.flatMap(({ patterns }) => patterns.flatMap(find)));
    return [...new Set(group.patterns.flatMap(find))].filter((file) => !taken.has(file));
  };
  const isWanted = (file: string): boolean => parts.length === 0 || parts.some((part) => file.includes(part));
  return groups
    .filter((group) => tier === undefined || group.tier === tier)
    .map((group) => ({ files: filesOf(group).filter(isWanted), atOnce: group.atOnce }))
    .filter(({ files }) => files.length > 0);
}
