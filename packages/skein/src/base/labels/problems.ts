/** Messages for mistakes in labels. */
import { didYouMean } from '../text/closest.ts';
import { printable } from '../text/printable.ts';

const shownLength = 80;

export const quoted = (text: string): string =>
  `"${printable(text.length > shownLength ? `${text.slice(0, shownLength)}…` : text)}"`;

export const invalidLabel = (key: string, why: string): string => `invalid label ${printable(key)}: ${why}`;

/** @returns why the value is invalid, if it is none of these. */
export function choiceProblems(value: string, choices: readonly string[]): string[] {
  if (choices.includes(value)) return [];
  const suggestion = didYouMean(value.slice(0, shownLength), choices);
  return [`${quoted(value)} is not ${choices.map(quoted).join(' or ')}${suggestion}`];
}
