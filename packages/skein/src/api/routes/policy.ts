/** /skein/policy: the state of the policy rules, the verdict for a connection, and labels from an audit. */
import { didYouMean, errorText, hasFeature, printable, SkeinError } from '../../base/index.ts';
import {
  type Audited,
  auditedIn,
  egressLabel,
  modeLabel,
  type PolicyStatus,
  type PolicySuggestions,
  type RuleSet,
  suggest,
} from '../../base/policy/index.ts';
import type { Node } from '../../base/swarmkit/gen/objects_pb.js';
import type { NodePolicyReport } from '../../observe/traffic/index.ts';
import { currentRules, policyWarnings } from '../../swarm/manager/index.ts';
import { get, json } from '../reply.ts';
import type { Engine, Route } from '../types.ts';
import { checkConnection, type Objects } from '../views/policy-check.ts';
import { reachOf } from '../views/policy-reach.ts';

const unsupported = 'it runs dockerd, or a kernel that refuses the programs';

interface Answer {
  readonly node: Node;
  readonly hostname: string;
  readonly report?: NodePolicyReport;
  readonly problem: string;
}

export function policyRoutes(engine: Engine): Route[] {
  return [
    get('/skein/policy', async ({ signal }) => json(await status(engine, signal))),
    get('/skein/policy/check', ({ query }) => {
      return json(checkConnection(...stored(engine), query.get('from') ?? '', query.get('to') ?? ''));
    }),
    get('/skein/policy/reach', ({ query }) => json(reachOf(...stored(engine), query.get('from') ?? ''))),
    get('/skein/policy/suggest', async ({ query, signal }) =>
      json(await suggestions(engine, query.get('name') ?? '', signal)),
    ),
  ];
}

function stored({ swarm }: Engine): [RuleSet, Objects] {
  const { store } = swarm.control();
  return [currentRules(store), store.view((tx) => ({ services: tx.list('service'), networks: tx.list('network') }))];
}

function askNodes({ swarm, verdicts }: Engine, keys: readonly string[], signal: AbortSignal): Promise<Answer[]> {
  const nodes = swarm.control().store.view((tx) => tx.list('node'));
  const named = nodes.map((node) => ({ node, hostname: node.description?.hostname || node.id }));
  return Promise.all(
    named
      .sort((left, right) => left.hostname.localeCompare(right.hostname, 'en', { numeric: true }))
      .map(async (each) => {
        if (!hasFeature(each.node, 'policy')) return { ...each, problem: unsupported };
        try {
          const report = await verdicts.ask(each.node.id, keys, signal);
          return { ...each, report, problem: report.problems.join('; ') };
        } catch (error) {
          signal.throwIfAborted();
          return { ...each, problem: errorText(error) };
        }
      }),
  );
}

async function status(engine: Engine, signal: AbortSignal): Promise<PolicyStatus> {
  const { store } = engine.swarm.control();
  const { version } = currentRules(store);
  const stateOf = ({ report, problem }: Answer): PolicyStatus['nodes'][number]['state'] => {
    if (report === undefined) return problem === unsupported ? 'unsupported' : 'unknown';
    if (problem !== '') return 'failed';
    return report.version === version ? 'current' : 'outdated';
  };
  const nodes = (await askNodes(engine, [], signal)).map((answer) => ({
    hostname: answer.hostname,
    state: stateOf(answer),
    version: answer.report?.version ?? '',
    problem: answer.problem,
  }));
  return { version, nodes, warnings: store.view(policyWarnings) };
}

async function suggestions(engine: Engine, name: string, signal: AbortSignal): Promise<PolicySuggestions> {
  const rules = currentRules(engine.swarm.control().store);
  const audited = auditedBy(rules, name);
  const keys = audited.map(({ key }) => key);
  const answers = await askNodes(engine, keys, signal);
  const answered = answers.flatMap(({ report, ...answer }) => (report ? [{ ...answer, report }] : []));
  const attempts = answered.flatMap(({ report }) => report.attempts);
  const now = Date.now();
  const starts = answered.flatMap(({ report }) => keys.map((key) => report.since[key] ?? now));
  const hasEgress = audited.some((each) => each.rules.egress !== undefined);
  const seesEgress = answered.some(({ node }) => hasFeature(node, 'egress'));
  return {
    suggestions: audited.map((each) => suggest(rules, seesEgress ? each : withoutImpliedEgress(each), attempts)),
    since: new Date(starts.length === 0 ? now : starts.reduce((a, b) => Math.max(a, b))).toISOString(),
    nodes: answered.map(({ hostname }) => hostname),
    missing: answers.flatMap((answer) => {
      const reason = gapOf(answer, hasEgress);
      return reason === '' ? [] : [{ node: answer.hostname, reason }];
    }),
  };
}

/** Without a node that audits egress, "none" would be a guess. */
function withoutImpliedEgress(audited: Audited): Audited {
  const { egress, ...rules } = audited.rules;
  return egress?.implied ? { ...audited, rules } : audited;
}

function gapOf({ node, report, problem }: Answer, hasEgress: boolean): string {
  if (report === undefined || problem !== '') return problem;
  if (report.fullAt > 0) return `its record was full at ${new Date(report.fullAt).toISOString()}`;
  return hasEgress && !hasFeature(node, 'egress') ? `it cannot audit ${egressLabel}` : '';
}

/** @returns the audited objects of a stack, or else those with that name. @throws SkeinError NotFound */
function auditedBy(set: RuleSet, name: string): Audited[] {
  const all = auditedIn(set).sort((left, right) => left.rules.name.localeCompare(right.rules.name));
  const ofStack = all.filter(({ rules }) => name !== '' && rules.stack === name);
  const found = ofStack.length > 0 ? ofStack : all.filter(({ rules }) => rules.name === name);
  if (found.length > 0) return found;
  const hint = didYouMean(
    name.slice(0, 80),
    all.flatMap(({ rules }) => [rules.stack, rules.name]),
  );
  throw new SkeinError(
    'NotFound',
    `no stack, service or network "${printable(name)}" is being audited${hint}: set the label ${modeLabel}=audit on its services, and let them run for a while`,
  );
}
