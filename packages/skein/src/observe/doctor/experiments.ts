/** Chooses the doctor's experiments, and reads their results. Pure. */

import type { Ends, Experiment } from '../model/connection-facts.ts';
import { experimentsPerHost } from '../model/connection-facts.ts';
import type { Snapshot } from '../model/facts.ts';
import type { Explanation, Finding, Possibility } from '../model/findings.ts';
import type { Hop } from '../model/trace.ts';
import { isCause } from './verdict.ts';

const mostExperiments = 16;

/** `formerName`: the service that had the address some minutes ago. */
export type Order = Ends & { readonly formerName?: string };

/** @returns the experiments by node ID. Only findings without a cause get one. */
export function plannedExperiments(findings: readonly Finding[]): Map<string, Order[]> {
  const open = findings.flatMap((finding) =>
    isCause(finding) && finding.because === undefined ? (finding.connection ?? []) : [],
  );
  const plan = new Map<string, Order[]>();
  for (const { nodeId, ...rest } of open.slice(0, mostExperiments)) {
    const orders = plan.get(nodeId) ?? [];
    if (orders.length < experimentsPerHost) plan.set(nodeId, [...orders, rest]);
  }
  return plan;
}

export const experimentOn = ({ experiments = [] }: Snapshot, { name, address, port }: Ends): Experiment | undefined =>
  experiments.find((each) => each.name === name && each.address === address && each.port === port);

/** @param otherwise the possible causes if the experiment has found none. */
export function explanationOf(
  symptom: string,
  experiment: Experiment | undefined,
  otherwise: readonly Possibility[],
): Explanation {
  const { hops = [], tested = [], because, possible, fix } = experiment?.cause ?? {};
  if (experiment?.problem === '')
    return {
      seen: symptom,
      tested: [`a new connection: accepted${experiment.answersFullSize ? '; a full-size ping: answered' : ''}`],
      possible: otherwise,
    };
  const hop = hops.find(({ state }) => state === 'here');
  const place = hop && textOf(hop);
  // A hop without a cause of its own is one: a rule, a missing row, a closed port.
  const proved = because ?? (possible === undefined ? place : undefined);
  if (proved !== undefined && fix !== undefined) return { seen: symptom, tested, because: proved, remedy: fix };
  return { seen: [symptom, place].filter(Boolean).join('; '), tested, possible: possible ?? otherwise };
}

function textOf({ node, place, text, details = [] }: Hop): string {
  const [first = '', ...others] = details;
  if (place !== 'firewall') return [`on ${node}, ${text}`, ...details].join('; ');
  // The text is "dropped WHERE by", and the details are the rule's place and its words.
  return `on ${node}, the packets are ${text} a rule: ${first}${others.length > 0 ? ` (${others.join(', ')})` : ''}`;
}
