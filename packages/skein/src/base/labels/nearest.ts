/** Finds the label that the author of an unknown key has meant. */
import { closest } from '../text/closest.ts';
import { keysFor } from './lookup.ts';
import { allLabels, skeinLabels } from './table.ts';
import type { Holder } from './types.ts';

const prefixLength = 'skein.'.length;
/** Other systems' words, which resemble the wrong label or none. */
const synonyms = new Map([
  ['cron', skeinLabels.schedule.key],
  ['policy.ingress', skeinLabels.policyFrom.key],
]);

const letters = (word: string): string => [...word].sort().join('');
const lastWord = (rest: string): string => rest.slice(rest.lastIndexOf('.') + 1);

/**
 * Compares without the prefix, which would make all short keys similar. The holder's own labels win a tie.
 * @param similar further keys, such as those for a service's ports.
 */
export function nearestKey(holder: Holder, key: string, similar: readonly string[] = []): string | undefined {
  const keys = [...similar, ...keysFor(holder), ...allLabels.flatMap((label) => (label.setBy ? [] : label.key))];
  const rests = keys.map((each) => each.slice(prefixLength));
  const rest = key.slice(prefixLength, 80).toLowerCase();
  // A word is left out, or two letters are swapped.
  const meant = rests.find((each) => each.endsWith(`.${rest}`) || letters(each) === letters(rest));
  const sameEnd = rests.find((each) => lastWord(each) === lastWord(rest) && each[0] === rest[0]);
  const found = meant ?? sameEnd ?? closest(rest, rests);
  return synonyms.get(rest) ?? keys[rests.indexOf(found ?? '')];
}
