/** Messages for mistakes in labels. */
import { didYouMean, printable } from '../../base/index.ts';

export type Labels = Readonly<Record<string, string>>;

const shownLength = 80;

export const quoted = (text: string): string =>
  `"${printable(text.length > shownLength ? `${text.slice(0, shownLength)}…` : text)}"`;

export const invalidLabel = (key: string, why: string): string => `invalid label ${printable(key)}: ${why}`;

/** @returns a problem if the label is set to another value than these. */
export function choiceProblems(labels: Labels, key: string, choices: readonly string[]): string[] {
  const value = labels[key];
  if (value === undefined || choices.includes(value)) return [];
  const suggestion = didYouMean(value.slice(0, shownLength), choices);
  return [invalidLabel(key, `${quoted(value)} is not ${choices.map(quoted).join(' or ')}${suggestion}`)];
}
