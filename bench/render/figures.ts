/** The published texts: the README's headline, the figures of docs/internals/benchmarks.md, and the page of all measures. */
import type { Contestant } from '../contestants.ts';
import type { Figure, Origin, Run } from '../results.ts';
import { everyday } from '../sections/everyday.ts';
import { sections } from '../sections/index.ts';
import { ordinary } from '../sections/ordinary.ts';
import { pulls } from '../sections/pulls.ts';
import { successor } from '../sections/successor.ts';
import { nomadTable } from './nomad.ts';
import { layOut, measureTable, ratioText, resultTable } from './tables.ts';

const published: readonly Contestant[] = ['skein', 'dockerd', 'bare'];

const headlineRows = [
  'http.keep.mesh',
  'http.keep.overlay',
  'far.stream',
  'start.50.overlay.running',
  'cluster.replaced',
  'dns.rate',
  'everyday.pull.slow',
  'everyday.cp.in',
  'managers.idle.1',
  'memory.idle',
];
const trafficRows = [
  ...['keep', 'close'].flatMap((mode) =>
    ['mesh', 'remote', 'host', 'run', 'overlay'].map((path) => `http.${mode}.${path}`),
  ),
  ...['far.stream', 'split.stream', 'far.rr', 'far.crr', 'dns.rate'],
];
const engineRows = [
  ...['start.50.overlay.running', 'start.work.running.cpu', 'managers.idle.1', 'managers.idle.3'],
  ...['memory.idle', 'memory.task', 'cluster.usable.p99', 'cluster.noticed.p50', 'cluster.replaced'],
  ...['relabel.changed', 'managers.failover'],
];

const portRows = ['keep', 'close'].flatMap((mode) => ['mesh', 'remote', 'host'].map((path) => `http.${mode}.${path}`));

const of = (measure: string, contestant: Contestant = 'skein'): Figure => ({ measure, contestant });
/** Ratios between two rows. */
const costs: readonly [string, Figure, Figure][] = [
  [
    'HTTP, mesh port without the flow cache ÷ bare host, task on that node',
    of('http.keep.mesh', 'skein-uncached'),
    of('http.keep.mesh', 'bare'),
  ],
  ['the same, task on another node', of('http.keep.remote', 'skein-uncached'), of('http.keep.remote', 'bare')],
  ['HTTP forwarded by one more bare host ÷ direct', of('http.keep.forwarded', 'bare'), of('http.keep.remote', 'bare')],
  ['the same without keep-alive', of('http.close.forwarded', 'bare'), of('http.close.remote', 'bare')],
  ['TCP_RR with the fast path ÷ without', of('far.rr'), of('far.rr', 'skein-variant')],
  ['TCP_CRR to one of 10,000 virtual IPs ÷ direct', of('vip.crr.10000'), of('direct.crr.10000')],
  ['TCP_RR with 1,000 rules of policy ÷ without policy', of('policy.rr.1000'), of('policy.rr.0')],
  ['TCP_CRR with 1,000 rules of policy ÷ without policy', of('policy.crr.1000'), of('policy.crr.0')],
  ['manager’s CPU time per task, at 10,000 tasks ÷ at 1,000', of('growth.manager.10000'), of('growth.manager.1000')],
  ['`skein service ls` ÷ Node with an empty script', of('cli.list'), of('cli.empty')],
];

export function headline(run: Run): string {
  return [
    measureTable(run, 'markdown', headlineRows, published),
    `The hosts are namespaces on one machine with ${run.machine.cores} CPUs, without network cards, and their links have Linux's default segments of 64 KB.\n` +
      'Brackets show the spread, and arrows the better direction. A dash means not measured. [Benchmarks](docs/internals/benchmarks.md) has the machine, the method and more rows.',
  ].join('\n\n');
}

/** @param picture file name of the chart. */
export function figures(run: Run, picture: string): string {
  const scale = sections.filter(({ name }) => name === 'scale');
  const ratios = costs.map(([title, over, under]) => [title, ratioText(run.sections, over, under)]);
  return [
    origin(run),
    `![Traffic beside the bare host, and times of starting](${picture})`,
    '## Traffic',
    measureTable(run, 'markdown', trafficRows, published),
    '## Engine and cluster',
    measureTable(run, 'markdown', engineRows, published),
    ...(ordinary.name in run.sections
      ? ['## An ordinary service', measureTable(run, 'markdown', Object.keys(ordinary.measures), published)]
      : []),
    ...(successor.name in run.sections
      ? [
          '## A successor that needs an image',
          measureTable(run, 'markdown', Object.keys(successor.measures), published),
        ]
      : []),
    ...(pulls.name in run.sections
      ? ['## One image on five nodes', measureTable(run, 'markdown', Object.keys(pulls.measures), published)]
      : []),
    '## Beside Nomad',
    nomadTable(run),
    '## Everyday commands',
    measureTable(run, 'markdown', Object.keys(everyday.measures), published),
    '## Beside a host with a stateful firewall',
    measureTable(run, 'markdown', portRows, ['skein', 'bare-stateful']),
    '## Costs',
    layOut('markdown', ['', 'ratio'], ratios),
    ...scale.flatMap(({ measures }) => ['## Scale', measureTable(run, 'markdown', Object.keys(measures), ['skein'])]),
    ...failures(run),
    '[All measures](../../bench/results/latest.md) name the build, and include the CPU cost of each rate. `bench/results/latest.json` has every value.',
  ].join('\n\n');
}

export function allMeasures(run: Run): string {
  const later = amendments(run).map(([name, { commit }]) => `, and the section \`${name}\` for ${commit}`);
  const method = `\`npm run bench\` wrote this page for commit ${run.commit}${later.join('')}. [Benchmarks](../../docs/internals/benchmarks.md) explains it.`;
  return `${['# All measures', method, origin(run), resultTable(run, 'markdown'), ...failures(run)].join('\n\n')}\n`;
}

function origin(run: Run): string {
  const later = amendments(run).map(
    ([name, own]) => `The section \`${name}\` comes from a later run, ${conditions(own)}`,
  );
  const share = later.length > 0 ? 'Most' : 'All';
  const first = `${share} figures come from one run beside dockerd ${run.machine.dockerd}, ${conditions(run)}`;
  return [first, ...later].join('\n\n');
}

const amendments = (run: Run): (readonly [section: string, Origin])[] =>
  Object.entries(run.sections).flatMap(([name, { origin: own }]) => (own ? [[name, own] as const] : []));

function conditions({ date, machine }: Origin): string {
  const { cpu, cores, memoryGb, kernel, containerd, runc, nomad, node, loadBefore } = machine;
  const programs = [
    `Skein with Node ${node} and containerd ${containerd}`,
    runc && `runc ${runc}`,
    nomad && `Nomad ${nomad}`,
  ];
  return (
    `on ${date.slice(0, 10)}, with a load of ${loadBefore} before it.\n` +
    `${cpu}, ${cores} CPUs, ${memoryGb} GB; Linux ${kernel}; ${programs.filter(Boolean).join('; ')}.`
  );
}

function failures(run: Run): string[] {
  const all = new Set(Object.values(run.sections).flatMap((result) => result.failures));
  const lines = [...all].map((text) => `- ${text.split('\n')[0]}`);
  return lines.length === 0 ? [] : ['## Failed steps', 'Their values are missing above.', lines.join('\n')];
}
