/** For tests: counts what became of each rule's cases, so that a search shows how much it has judged. */

/** The numbers are those of docs/guides/volumes.md. */
export const rules = {
  ownData: 'rule 1: a writer finds the last write of its slot',
  movedAway: 'rule 1: no task starts on a copy that was moved away',
  oneWriter: 'rule 2: with wait, a copy has one writer',
  hostsData: 'rule 3: a job finds the last writes of all writers, and a reader those of one',
  follows: 'rule 3: at rest, a reader runs with the data',
  container: 'rule 3: a container finds the last write, or its user is told',
  removal: 'rule 4: only the user removes data that a service needs',
  lastCopy: 'rule 4: nothing removes the last reachable copy',
  offer: 'no advice leads to a copy whose files were moved to the one in use',
  advice: 'after all repairs, a user who follows the advice gets the task to run',
} as const;
export type Rule = keyof typeof rules;

/** The situations in which a rule does not hold. docs/reference/volumes.md has each text, word for word. */
export const excuses = {
  failover: 'starts elsewhere on a new volume',
  firstStart: "An image's volume is known only once its first task has started",
  unneeded:
    '`volume rm` removes a volume that no service uses, and a prune those of the services that you have removed',
  outOfReach:
    'Skein cannot ask a node that you have removed, a disk that another has replaced, or a new node that stays silent',
  takenAlong: 'All slots that use the former copy follow',
} as const;
export type Excuse = keyof typeof excuses;

export class Tally {
  readonly #counts = new Map<Rule, Map<Excuse | 'judged', number>>();

  /** @param outcome `judged` if a violation fails the search. */
  count(rule: Rule, outcome: Excuse | 'judged'): void {
    const counts = this.#counts.get(rule) ?? new Map<Excuse | 'judged', number>();
    this.#counts.set(rule, counts.set(outcome, (counts.get(outcome) ?? 0) + 1));
  }

  /** @returns the rules that have judged nothing, or less than half of their cases. */
  weakRules(): string[] {
    return this.#sums().flatMap(({ rule, judged, cases }) => (judged === 0 || judged < cases / 2 ? rules[rule] : []));
  }

  lines(): string[] {
    return this.#sums().flatMap(({ rule, judged, cases, counts }) => [
      `${rules[rule]}: ${judged} of ${cases} cases judged`,
      ...[...counts].flatMap(([name, count]) => (name === 'judged' ? [] : `  ${count} excused: ${excuses[name]}`)),
    ]);
  }

  #sums(): { rule: Rule; judged: number; cases: number; counts: Map<Excuse | 'judged', number> }[] {
    return (Object.keys(rules) as Rule[]).map((rule) => {
      const counts = this.#counts.get(rule) ?? new Map<Excuse | 'judged', number>();
      const cases = counts.values().reduce((sum, count) => sum + count, 0);
      return { rule, judged: counts.get('judged') ?? 0, cases, counts };
    });
  }
}
