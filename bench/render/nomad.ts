/** The table that compares Skein with Nomad. */
import { medianOf, type Run } from '../results.ts';
import { layOut, number, ratioText, titleOf } from './tables.ts';

/** Nomad has no overlay network and no names, so two of its rows have a measure of their own. */
const rows: readonly [title: string, unit: string, ofSwarms: string, ofNomad?: string][] = [
  ['50 tasks running', 's', 'start.50.overlay.running', 'start.50.bridge.running'],
  ['task of a dead host runs elsewhere', 's', 'cluster.replaced'],
  ['memory of an idle worker, RSS', 'MB', 'memory.idle'],
  ['pause of an ordinary service in an update', 's', 'ordinary.update.name.pause', 'ordinary.update.port.pause'],
];

export function nomadTable(run: Run): string {
  const results = run.sections;
  if (rows.every(([, , measure, own = measure]) => medianOf(results, own, 'nomad') === undefined))
    return 'This run has no figures of Nomad.';
  const cells = rows.map(([title, unit, measure, own = measure]) => [
    title,
    `${unit} ↓`,
    number(medianOf(results, measure, 'skein')),
    number(medianOf(results, measure, 'dockerd')),
    number(medianOf(results, own, 'nomad')),
    ratioText(results, { measure, contestant: 'skein' }, { measure: own, contestant: 'nomad' }),
  ]);
  const header = [
    '',
    'unit',
    'Skein',
    `swarm of ${titleOf(run, 'dockerd')}`,
    'Nomad with that dockerd',
    'Skein ÷ Nomad',
  ];
  return `${layOut('markdown', header, cells)}\n\nNomad's rows [differ in what they measure](#nomad).`;
}
