/**
 * A decision about data is an ordered list of named cases, and the first case that applies decides. Each list ends with
 * "unknown": nothing starts or changes, and the user is asked. docs/reference/glossary.md defines the terms.
 */
import { SkeinError } from '../../../base/index.ts';

/** Returns false or undefined if the case does not apply. */
type Case<Facts, Result> = (facts: Facts) => Result | false | undefined;

export const unknownCase = 'unknown: wait, and ask the user';

/** By question and case: how often the case has decided. The model fails if one never does. BOUNDED by the source. */
export const caseCounts = new Map<string, Map<string, number>>();

export function decision<Facts, Result>(
  question: string,
  cases: Readonly<Record<string, Case<Facts, Result>>>,
  unknown: (facts: Facts) => Result,
): (facts: Facts) => Result {
  const list = Object.entries(cases);
  const counts = new Map([...Object.keys(cases), unknownCase].map((name) => [name, 0]));
  const count = (name: string): unknown => counts.set(name, (counts.get(name) ?? 0) + 1);
  caseCounts.set(question, counts);
  return (facts) => {
    for (const [name, decide] of list) {
      const result = decide(facts);
      if (result === false || result === undefined) continue;
      count(name);
      return result;
    }
    count(unknownCase);
    return unknown(facts);
  };
}

/** A command fails with this error. The scheduler lets the task wait, with the message as the reason. */
export class Undecided extends SkeinError {}

export function askUser({ volume }: { readonly volume: string }): never {
  throw new Undecided(
    'Conflict',
    `volume ${volume} is in a state that Skein does not know: compare its copies in "skein volume ls --cluster", and choose one with "skein volume assign ${volume} NODE"`,
  );
}
