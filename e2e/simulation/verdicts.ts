/**
 * The rules, and how many cases each has judged. A case is a moment at which a rule could break. It is excused if a fault or a
 * command allows the rule to break there, whether or not it does: such a case proves nothing.
 */
export const rules = {
  changes: 'no acknowledged change is lost',
  commands: 'a command succeeds',
  effects: 'a command takes effect in time',
  rest: 'the swarm comes to rest',
  errors: 'no error ends a daemon',
  grace: 'a node within its grace keeps its tasks',
  failover: 'tasks leave a dead host',
  updates: 'an update keeps its healthy tasks',
  serves: 'a completed update serves',
  images: 'no task stops for a successor without an image',
  reach: 'a running task stays reachable',
  listed: 'a service keeps its name without a task',
  waits: 'connections wait just while a task is coming',
  ended: 'connections end with a task that is known to have ended',
  names: 'the former names of a daemon end',
  addresses: 'no address has two owners',
  database: 'the database finds its data, and has it alone',
  writers: 'a volume has one writer',
  plugins: "a plugin's volume is mounted on one host",
  due: 'a scheduled run begins in time',
  repeats: 'no scheduled run happens twice',
  removed: 'a removed node gets no new keys',
  demoted: 'a demoted node gets no new unlock key',
  unlock: 'a known key unlocks each manager',
  restore: 'a backup can be restored',
} as const;

/** Of replacing a task. Failing pulls have to meet each in a search. */
export const causes = [
  'update',
  'rollback',
  'drain by command',
  'drain by availability',
  'shutdown',
  'rebalancing',
  'move',
  'restart',
] as const;
export type Cause = (typeof causes)[number];
export const meetingWith = (cause: Cause): string => `failing pulls meet: ${cause}`;

/** @returns a line about each meeting that is not among a search's counts. */
export const missedMeetings = (counts: ReadonlyMap<string, number>): string[] =>
  causes.flatMap((cause) =>
    counts.has(meetingWith(cause)) ? [] : `no failing pull has met the cause "${cause}": search longer`,
  );

export type RuleName = keyof typeof rules;
/** A text if it applies. */
export type Finding = string | false | undefined;

const sum = (counts: Iterable<number>): number => [...counts].reduce((all, count) => all + count, 0);

class Tally {
  judged = 0;
  readonly excuses = new Map<string, number>();

  get excused(): number {
    return sum(this.excuses.values());
  }
}

export class Verdicts {
  readonly #tallies = new Map<RuleName, Tally>();

  count(rule: RuleName, excuse: Finding, cases = 1): void {
    const tally = this.#of(rule);
    if (excuse) tally.excuses.set(excuse, (tally.excuses.get(excuse) ?? 0) + cases);
    else tally.judged += cases;
  }

  add(other: Verdicts): void {
    for (const [rule, { judged, excuses }] of other.#tallies) {
      this.count(rule, undefined, judged);
      for (const [excuse, cases] of excuses) this.count(rule, excuse, cases);
    }
  }

  lines(): string[] {
    const line = (judged: number | string, excused: number | string, text: string): string =>
      `${String(judged).padStart(8)} ${String(excused).padStart(8)}  ${text}`;
    const lines = this.#all().flatMap(([text, { judged, excused, excuses }]) => [
      line(judged, excused, text),
      ...[...excuses].sort().map(([excuse, cases]) => line('', cases, `  ${excuse}`)),
    ]);
    return [line('judged', 'excused', 'rule, and its excuses'), ...lines];
  }

  /** @returns a line about each rule that a search has tested too little. */
  complaints(): string[] {
    return this.#all().flatMap(([text, { judged, excused }]) => {
      if (judged === 0) return `the rule "${text}" has judged nothing: search longer, or give it cases`;
      return judged < excused ? `the rule "${text}" has judged only ${judged} of ${judged + excused} cases` : [];
    });
  }

  #all(): [text: string, Tally][] {
    return (Object.keys(rules) as RuleName[]).map((rule) => [rules[rule], this.#of(rule)]);
  }

  #of(rule: RuleName): Tally {
    const tally = this.#tallies.get(rule) ?? new Tally();
    this.#tallies.set(rule, tally);
    return tally;
  }
}
