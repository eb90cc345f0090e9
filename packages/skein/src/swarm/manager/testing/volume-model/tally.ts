/** For tests: counts what became of each rule's cases, so that a search shows how much it has judged. */

/** The numbers are those of docs/guides/volumes.md. */
export const rules = {
  ownData: 'rule 1: a writer finds the last write of its slot',
  movedAway: 'rule 1: no task starts on a copy that was moved away',
  oneWriter: 'rule 2: with wait, a copy has one writer',
  hostsData: 'rule 3: a job or reader finds the last write of the writer',
  removal: 'rule 4: only the user removes data that a service needs',
  advice: 'after all repairs, a task runs or says what to do',
} as const;
export type Rule = keyof typeof rules;

/** Faults of the product: a task starts without the last write. ADR 0027 lists them, and `causes.ts` recognises them. */
export const knownFaults = {
  unknownCopy: 'after a restore, a task is placed while a copy that the store does not know is away',
  firstTask: "a backup has a slot's first task, and the disk with its data is away",
  startingTask: 'a backup has a task that was about to start, and the newer copy is away',
  sharedCopy: 'after a restore, a slot returns to its former copy, because the newer one names another slot',
  renewedCopy: 'after a restore, a slot returns to its former copy, because another slot has made that the newest',
  mistakenOwner: "a task gets a new volume, because a restored store takes its copy for another slot's",
  repeatedMove: "a restored store repeats a move while the target's disk is away",
  leavesNode: 'with follow, a task leaves its data on a working node, because a restored store does not know that copy',
  twoCopies: 'with follow, two tasks of a slot were placed on different new volumes',
} as const;
export type KnownFault = keyof typeof knownFaults;

/** `judged`: a violation fails the search. An excuse says why the rule does not hold in this case. */
export type Outcome = 'judged' | { readonly excuse: string } | { readonly fault: KnownFault };

export class Tally {
  /** The seed of the history that is being played. */
  seed = 0;
  /** The seeds of the histories with each known fault. */
  readonly faults = new Map<KnownFault, Set<number>>();
  readonly #counts = new Map<Rule, Map<string, number>>();

  count(rule: Rule, outcome: Outcome): void {
    const counts = this.#counts.get(rule) ?? new Map<string, number>();
    this.#counts.set(rule, counts.set(nameOf(outcome), (counts.get(nameOf(outcome)) ?? 0) + 1));
    if (outcome === 'judged' || 'excuse' in outcome) return;
    this.faults.set(outcome.fault, (this.faults.get(outcome.fault) ?? new Set<number>()).add(this.seed));
  }

  /** @returns the rules that have judged nothing, or less than half of their cases. */
  weakRules(): string[] {
    return this.#sums().flatMap(({ rule, judged, cases }) => (judged === 0 || judged < cases / 2 ? rules[rule] : []));
  }

  lines(): string[] {
    const ofRules = this.#sums().flatMap(({ rule, judged, cases, others }) => [
      `${rules[rule]}: ${judged} of ${cases} cases judged`,
      ...others.map(([name, count]) => `  ${count} ${name}`),
    ]);
    const ofFaults = [...this.faults].map(
      ([fault, seeds]) => `known fault ${fault} in ${seeds.size} histories, first with SKEIN_SEED=${[...seeds][0]}`,
    );
    return [...ofRules, ...ofFaults];
  }

  #sums(): { rule: Rule; judged: number; cases: number; others: [string, number][] }[] {
    return (Object.keys(rules) as Rule[]).map((rule) => {
      const counts = this.#counts.get(rule) ?? new Map<string, number>();
      const cases = counts.values().reduce((sum, count) => sum + count, 0);
      const others = [...counts].filter(([name]) => name !== 'judged').sort(([a], [b]) => a.localeCompare(b));
      return { rule, judged: counts.get('judged') ?? 0, cases, others };
    });
  }
}

function nameOf(outcome: Outcome): string {
  if (outcome === 'judged') return outcome;
  return 'excuse' in outcome ? `excused: ${outcome.excuse}` : `KNOWN FAULT: ${knownFaults[outcome.fault]}`;
}
