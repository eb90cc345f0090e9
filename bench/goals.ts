/** The project's goals, computed from the results of a run. They are printed, but not published. */

import type { Contestant } from './contestants.ts';
import { type Figure, medianOf, type Results, ratioOf } from './results.ts';

export interface Goal {
  readonly what: string;
  readonly relation: '≥' | '≤';
  readonly goal: number;
  readonly unit: string;
  /** Published results of others. */
  readonly reference: string;
  /** NaN if a required measurement is missing. */
  value(results: Results): number;
  /** The same ratio by CPU cost, which is also valid on a busy machine. */
  readonly byCpu?: (results: Results) => number;
}

type Value = (results: Results) => number;

const of = (measure: string, contestant: Contestant = 'skein'): Figure => ({ measure, contestant });
const figure =
  (measure: string): Value =>
  (results) =>
    medianOf(results, measure, 'skein') ?? Number.NaN;
const ratio =
  (over: Figure, under: Figure): Value =>
  (results) =>
    ratioOf(results, over, under);
const excess =
  (measure: string, base: string): Value =>
  (results) =>
    figure(measure)(results) - figure(base)(results);
const overBare = (measure: string): Value => ratio(of(measure), of(measure, 'bare'));
const uncached = (measure: string): Value => ratio(of(measure, 'skein-uncached'), of(measure, 'bare'));
const overDocker = (measure: string): Value => ratio(of(measure), of(measure, 'dockerd'));

function goal(
  what: string,
  value: Value,
  relation: Goal['relation'],
  number: number,
  unit: string,
  reference = '',
): Goal {
  return { what, value, relation, goal: number, unit, reference };
}

/** A ratio of rates of the traffic section, together with the ratio of CPU costs. */
function trafficGoal(what: string, measure: string, over: Contestant, number: number, reference = ''): Goal {
  const value = ratio(of(measure), of(measure, over));
  const byCpu = ratio(of(`${measure}.cpu`, over), of(`${measure}.cpu`));
  return { what, value, byCpu, relation: '≥', goal: number, unit: '', reference };
}

/** A rate with so many rules of network policy, over that without policy. */
function policyGoal(what: string, transaction: string, rules: number): Goal {
  const [guarded, plain] = [`policy.${transaction}.${rules}`, `policy.${transaction}.0`];
  const byCpu = ratio(of(`${plain}.cpu`), of(`${guarded}.cpu`));
  return { ...goal(what, ratio(of(guarded), of(plain)), '≥', 0.95, ''), byCpu };
}

export const goals: readonly Goal[] = [
  trafficGoal('HTTP, mesh port ÷ host, task on that node', 'http.keep.mesh', 'bare', 0.8),
  trafficGoal('HTTP, mesh port ÷ host, task on another node', 'http.keep.remote', 'bare', 0.65),
  trafficGoal('HTTP without keep-alive, mesh port ÷ host, task on that node', 'http.close.mesh', 'bare', 0.6),
  trafficGoal('HTTP without keep-alive, mesh port ÷ host, task on another node', 'http.close.remote', 'bare', 0.5),
  goal('HTTP, mesh port without the flow cache ÷ host, task on that node', uncached('http.keep.mesh'), '≥', 0.6, ''),
  goal(
    'HTTP, mesh port without the flow cache ÷ host, task on another node',
    uncached('http.keep.remote'),
    '≥',
    0.5,
    '',
  ),
  trafficGoal('HTTP, host-mode port, Skein ÷ dockerd', 'http.keep.host', 'dockerd', 1.2),
  trafficGoal('HTTP, port of docker run, Skein ÷ dockerd', 'http.keep.run', 'dockerd', 1.2),
  trafficGoal('HTTP, overlay ÷ host', 'http.keep.overlay', 'bare', 0.88),
  trafficGoal('TCP stream, overlay ÷ host, no segmentation offload', 'split.stream', 'bare', 0.9),
  trafficGoal('TCP_RR, overlay ÷ host', 'far.rr', 'bare', 0.9, 'dockerd 0.65, ONCache 0.83–0.94'),
  trafficGoal('TCP_RR, overlay ÷ host, nat rules', 'rules.rr', 'bare', 1),
  trafficGoal('TCP_CRR, overlay ÷ host', 'far.crr', 'bare', 0.88, 'dockerd 0.58–0.67'),
  trafficGoal('TCP_CRR, overlay ÷ host, nat rules', 'rules.crr', 'bare', 1),
  trafficGoal('TCP stream, overlay ÷ host', 'far.stream', 'bare', 0.85, 'dockerd 0.57–0.66'),
  trafficGoal('TCP_RR, Skein ÷ dockerd', 'far.rr', 'dockerd', 1.5),
  trafficGoal('TCP_CRR, Skein ÷ dockerd', 'far.crr', 'dockerd', 1.7),
  trafficGoal('TCP stream, Skein ÷ dockerd', 'far.stream', 'dockerd', 1.76),
  goal('CPU per byte, Skein ÷ dockerd', overDocker('far.stream.cpu'), '≤', 0.55, ''),
  goal(
    '50 tasks with an overlay, dockerd ÷ Skein',
    ratio(of('start.50.overlay.running', 'dockerd'), of('start.50.overlay.running')),
    '≥',
    2.5,
    '',
  ),
  goal('daemons’ CPU time per started task, Skein ÷ dockerd', overDocker('start.work.running.cpu'), '≤', 1.1, ''),
  goal(
    '50 tasks, overlay ÷ no network',
    ratio(of('start.50.overlay.running'), of('start.50.none.running')),
    '≤',
    1.2,
    '',
    'dockerd 2.0 (libnetwork#1622)',
  ),
  goal('endpoint usable on all nodes, p99', figure('cluster.usable.p99'), '≤', 0.6, 's', '1.8 s by the gossip model'),
  goal('dead node noticed, p50', figure('cluster.noticed.p50'), '≤', 2.5, 's', 'memberlist 6–8 s'),
  goal('names lost while nodes stop for 2 s of every 5', figure('cluster.false'), '≤', 0, ''),
  goal('task of a dead node runs elsewhere', figure('cluster.replaced'), '≤', 6, 's', 'swarmkit ≥ 15 s'),
  ...['update', 'crash', 'host'].map((event) =>
    goal(
      `waiting clients answered after the task listens, ${event}`,
      figure(`ordinary.${event}.answered`),
      '≤',
      1000,
      'ms',
    ),
  ),
  goal('last failed connection after a crash', figure('ordinary.noticed'), '≤', 250, 'ms'),
  goal('no change possible after the leader’s death', figure('managers.failover'), '≤', 6, 's', 'swarmkit 10–20 s'),
  goal('CPU of an idle manager, Skein ÷ dockerd', overDocker('managers.idle.1'), '≤', 1.7, ''),
  goal('CPU of an idle leader of three, Skein ÷ dockerd', overDocker('managers.idle.3'), '≤', 2.5, ''),
  goal('tasks replaced after the leader’s death', figure('scale.replaced'), '≤', 0, ''),
  goal('skein service ls ÷ an empty script', ratio(of('cli.list'), of('cli.empty')), '≤', 2.6, ''),
  goal(
    'manager’s CPU per task, 10,000 ÷ 1,000 tasks',
    ratio(of('growth.manager.10000'), of('growth.manager.1000')),
    '≤',
    1.2,
    '',
  ),
  goal('1 task running, three managers ÷ one', ratio(of('managers.start.3'), of('managers.start.1')), '≤', 1.15, ''),
  goal(
    'virtual IP ÷ direct, TCP_CRR, 1 service',
    ratio(of('vip.crr.1'), of('direct.crr.1')),
    '≥',
    0.97,
    '',
    'nft 0.94',
  ),
  goal('virtual IP ÷ direct, TCP_RR, 1 service', ratio(of('vip.rr.1'), of('direct.rr.1')), '≥', 0.99, '', 'nft 0.86'),
  goal('virtual IP ÷ direct without our tables, TCP_CRR', overBare('vip.crr.1'), '≥', 0.97, '', 'nft 0.94'),
  goal('virtual IP ÷ direct without our tables, TCP_RR', overBare('vip.rr.1'), '≥', 0.99, '', 'nft 0.86'),
  goal(
    'virtual IP, TCP_CRR: 10,000 services ÷ 1',
    (results) => overBare('vip.crr.10000')(results) / overBare('vip.crr.1')(results),
    '≥',
    0.97,
    '',
  ),
  policyGoal('TCP_RR, 1 rule ÷ no policy', 'rr', 1),
  policyGoal('TCP_RR, 1,000 rules ÷ no policy', 'rr', 1000),
  policyGoal('TCP_CRR, 1 rule ÷ no policy', 'crr', 1),
  policyGoal('TCP_CRR, 1,000 rules ÷ no policy', 'crr', 1000),
  goal('changed rule enforced on all nodes', figure('relabel.changed'), '≤', 1, 's'),
  ...['pull', 'pull.slow', 'load', 'cp.in', 'cp.out', 'exec.in', 'exec.out', 'exec', 'log.read'].map((step) =>
    goal(`time of ${step}, Skein ÷ dockerd`, overDocker(`everyday.${step}`), '≤', 1, ''),
  ),
  goal(
    'pause in an update to 300 MB, beyond that of --force',
    excess('successor.image', 'successor.force'),
    '≤',
    1,
    's',
  ),
  goal('failover with the registry off ÷ on', ratio(of('successor.off'), of('successor.on')), '≤', 1, ''),
  goal('bytes from the registry ÷ image, five nodes at once', figure('pulls.together'), '≤', 1.2, ''),
  goal('bytes from the registry ÷ image, five nodes in turn', figure('pulls.apart'), '≤', 1.2, ''),
  goal('slowest answer of the API during transfers', figure('everyday.answer'), '≤', 100, 'ms'),
  goal('DNS queries per second of one CPU', figure('dns.core'), '≥', 25_000, '1/s'),
  goal('DNS latency, p99', figure('dns.p99'), '≤', 2, 'ms'),
  goal('DNS queries per second, Skein ÷ dockerd', overDocker('dns.rate'), '≥', 2, ''),
  goal(
    'memory of daemon and containerd, Skein ÷ dockerd',
    overDocker('memory.idle'),
    '≤',
    1.4,
    '',
    'dockerd 135–170 MB',
  ),
  goal('memory per container', figure('memory.task'), '≤', 2, 'MB', 'about 12 MB'),
];

/** @returns whether a goal is reached, or undefined if it was not measured. */
export function isReached({ relation, goal: wanted, value }: Goal, results: Results): boolean | undefined {
  const found = value(results);
  if (Number.isNaN(found)) return undefined;
  return relation === '≥' ? found >= wanted : found <= wanted;
}
