/** Reads the `skein.policy.*` labels of a service or network. */

import { invalid, SkeinError } from '../errors.ts';
import { keysFor, nearestKey, skeinLabels } from '../labels/index.ts';
import { didYouMean } from '../text/closest.ts';
import { parseEgress, parseFrom, quoted } from './entries.ts';
import type { Entry, Labels, Mode, Rule, Rules } from './types.ts';

export const fromLabel = skeinLabels.policyFrom.key;
export const egressLabel = skeinLabels.policyEgress.key;
export const modeLabel = skeinLabels.policyMode.key;
export const stackLabel = 'com.docker.stack.namespace';
const modes = ['enforce', 'audit'] as const;

/** Includes near misses such as `skein.policy` and `Skein.Policy_from`, whose author also expects protection. */
export function isPolicyLabel(key: string): boolean {
  return /^skein[._-]polic(?:y|ies)(?:$|[._-])/i.test(key);
}

export interface LabelProblem {
  readonly key: string;
  readonly message: string;
}

/**
 * Invalid labels have no effect, and are listed in `problems`. Managers reject new ones, but earlier releases stored
 * any label.
 */
export function readLabels(
  kind: 'service' | 'network',
  name: string,
  labels: Labels,
): { rules: Rules; problems: LabelProblem[] } {
  const stack = labels[stackLabel] ?? '';
  const known = keysFor(kind).filter(isPolicyLabel);
  const problems = Object.keys(labels)
    .filter((key) => isPolicyLabel(key) && !known.includes(key))
    .map((key) => ({ key, message: unknownLabel(key, known) }));

  function read<T>(key: string, parse: (value: string) => T): T | undefined {
    const value = labels[key];
    if (value === undefined || !known.includes(key)) return undefined;
    try {
      return parse(value);
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error;
      problems.push({ key, message: `invalid label ${key}: ${error.message}` });
      return undefined;
    }
  }

  const mode = read(modeLabel, parseMode) ?? 'enforce';
  const from = read(fromLabel, (value) => parseFrom(value, stack));
  const egress = read(egressLabel, parseEgress);
  const recordsAll = mode === 'audit' && from === undefined && egress === undefined;
  const ruleOf = (entries: Entry[] = []): Rule => ({ mode, entries, implied: recordsAll });
  const rules = {
    name,
    stack,
    ...((from !== undefined || recordsAll) && { from: ruleOf(from) }),
    ...((egress !== undefined || (recordsAll && kind === 'service')) && { egress: ruleOf(egress) }),
  };
  return { rules, problems };
}

function parseMode(value: string): Mode {
  const mode = modes.find((known) => known === value);
  if (mode !== undefined) return mode;
  throw invalid(`${quoted(value)} is not "enforce" or "audit"${didYouMean(value, modes)}`);
}

function unknownLabel(key: string, known: readonly string[]): string {
  if (key === egressLabel) return `the label ${key} is for services: set it on the network's services`;
  const meant = nearestKey('service', key);
  return `unknown label ${quoted(key)}${meant ? ` (did you mean "${meant}"?)` : ''}: the policy labels are ${known.join(', ')}`;
}
