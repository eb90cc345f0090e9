/** Finds rows of the table, and checks values with them. */
import { choiceProblems, invalidLabel } from './problems.ts';
import { allLabels } from './table.ts';
import type { Holder, Label, Labels } from './types.ts';

const byKey = new Map(allLabels.map((label) => [label.key, label]));

export const findLabel = (key: string): Label | undefined =>
  byKey.get(key.replace(/^skein\.publish\.[^.]+\./, 'skein.publish.PORT.'));

export const belongsOn = (holder: Holder, key: string): boolean => findLabel(key)?.on.includes(holder) ?? false;

/** @returns the keys that users set on such an object. */
export const keysFor = (holder: Holder): string[] =>
  allLabels.filter(({ on, setBy }) => on.includes(holder) && !setBy).map(({ key }) => key);

/** @param port as labels name it, such as `53/udp`. */
export const keyForPort = ({ key }: Label, port: string | number): string => key.replace('PORT', () => String(port));

/** @returns the mistakes that the table's `values` and `check` find. */
export function valueProblems(holder: Holder, labels: Labels): string[] {
  return Object.entries(labels).flatMap(([key, value]) => {
    const label = findLabel(key);
    if (label?.on[0] !== holder) return [];
    const reasons = typeof label.values === 'string' ? label.check?.(value) : choiceProblems(value, label.values);
    return (reasons ?? []).map((why) => invalidLabel(key, why));
  });
}
