/** The labels `skein.balance.*` of a service. */
import { didYouMean } from '../../base/index.ts';
import { invalidLabel, type Labels, quoted, skeinLabels } from '../../base/labels/index.ts';

const preferLabel = skeinLabels.prefer.key;
const stickyLabel = skeinLabels.sticky.key;
export const balanceLabels: readonly string[] = [preferLabel, stickyLabel];
const nodeLabel = /^(?:node|engine)\.labels\.[\w.\-/]{1,200}$/;

export interface Balancing {
  /** The property of nodes, as in constraints, that a near task shares with its client. '' for none. */
  readonly prefer: string;
  readonly isSticky: boolean;
}

export const isBalanceLabel = (key: string): boolean => balanceLabels.includes(key);

/** @returns undefined if tasks take turns. Invalid values, which other managers accept, have no effect. */
export function balancingOf(labels: Labels): Balancing | undefined {
  const prefer = propertyOf(labels[preferLabel] ?? '');
  const isSticky = labels[stickyLabel] === 'client';
  return prefer === '' && !isSticky ? undefined : { prefer, isSticky };
}

function propertyOf(value: string): string {
  if (value === 'node') return 'node.id';
  return nodeLabel.test(value) ? value : '';
}

export function balancingProblems(labels: Labels): string[] {
  const value = labels[preferLabel];
  if (value === undefined || value === 'none' || propertyOf(value) !== '') return [];
  const word = value.slice(0, 80);
  const name = /[\w-]+$/.exec(word)?.[0] ?? 'zone';
  const suggestion = didYouMean(word, ['node', 'none', `node.labels.${name}`, `engine.labels.${name}`]);
  const why = `${quoted(value)} is not "node", "none" or a label of nodes such as "node.labels.zone"${suggestion}`;
  return [invalidLabel(preferLabel, why)];
}
