/** Draws `skein top` as lines of text. Pure. */
import { styleText } from 'node:util';
import { isProblem } from '../../../observe/doctor/verdict.ts';
import { badnessOf } from '../../../observe/traffic/flows.ts';
import type { Flow } from '../../../observe/traffic/types.ts';
import { alignColumns, denialCells, denialHeaders, numberColumns, rate, serverOf, share } from '../flows.ts';
import { type Data, type Model, type Selected, type View, views } from './model.ts';

const colours = { bad: 'red', dim: 'dim', selected: 'inverse' } as const;
const hints = '? help  / filter  Enter open  Esc back  s sort  t trace  d doctor  q quit';
/** Lines around the table: title, views, header, hints. */
const frameLines = 4;

interface Row extends Selected {
  readonly cells: readonly string[];
  /** Higher is worse. */
  readonly badness: number;
}

interface Table {
  readonly headers: readonly string[];
  /** Number of columns that are aligned to the left. */
  readonly texts: number;
  readonly rows: readonly Row[];
}

const sum = (flows: readonly Flow[], value: (flow: Flow) => number): number =>
  flows.reduce((total, flow) => total + value(flow), 0);

/** @returns the columns that sum up flows of one service, node or network. */
function summary(flows: readonly Flow[], seconds: number): { cells: string[]; badness: number } {
  const attempts = sum(flows, ({ connections }) => connections.attempts);
  const failed = sum(
    flows,
    ({ connections }) => connections.refusals + connections.unanswered + (connections.otherErrors ?? 0),
  );
  const packets = sum(flows, ({ toServer, toClient }) => toServer.packets + toClient.packets);
  const retransmits = sum(flows, (flow) => flow.retransmits);
  return {
    cells: [
      (attempts / Math.max(seconds, 1)).toFixed(1),
      share(attempts === 0 ? null : failed / attempts),
      share(packets === 0 ? null : retransmits / packets),
      rate(
        sum(flows, ({ toServer }) => toServer.bytes),
        seconds,
      ),
      rate(
        sum(flows, ({ toClient }) => toClient.bytes),
        seconds,
      ),
    ],
    badness: Math.max(0, ...flows.map(badnessOf)),
  };
}
const summaryHeaders = ['CONN/S', 'FAILED', 'RETRANS', 'IN', 'OUT'];

const tables: Readonly<Record<View, (data: Data) => Table>> = {
  services: ({ cluster, flows, seconds }) => ({
    headers: ['SERVICE', 'TASKS', ...summaryHeaders],
    texts: 1,
    rows: cluster.services.map(({ name, running, wanted }) => {
      const own = flows.filter(({ server }) => server === name);
      const { cells, badness } = summary(own, seconds);
      const worst = [...own].sort((left, right) => badnessOf(right) - badnessOf(left))[0];
      const missing = running < wanted ? 1 : 0;
      return { name, flow: worst, badness: badness + missing, cells: [name, `${running}/${wanted}`, ...cells] };
    }),
  }),
  pairs: ({ flows, seconds }) => ({
    headers: ['CLIENT', 'SERVER', ...numberColumns.map(([header]) => header)],
    texts: 2,
    rows: flows.map((flow) => ({
      name: `${flow.client} ${flow.server} ${[...flow.clientNodes, ...flow.serverNodes, ...flow.networks].join(' ')}`,
      flow,
      badness: badnessOf(flow),
      cells: [flow.client, serverOf(flow), ...numberColumns.map(([, value]) => value(flow, seconds))],
    })),
  }),
  nodes: ({ cluster, flows, seconds }) => ({
    headers: ['NODE', 'STATE', 'ROLE', 'TASKS', ...summaryHeaders],
    texts: 3,
    rows: cluster.nodes.map(({ hostname: name, state, availability, manager }) => {
      const { cells, badness } = summary(
        flows.filter(({ serverNodes }) => serverNodes.includes(name)),
        seconds,
      );
      const tasks = cluster.tasks.filter((task) => task.node === name && task.state === 'running').length;
      const status = availability === 'active' ? state : `${state}, ${availability}`;
      const role = manager ? 'manager' : 'worker';
      const down = state === 'ready' ? 0 : 2;
      return { name, badness: badness + down, cells: [name, status, role, String(tasks), ...cells] };
    }),
  }),
  networks: ({ cluster, flows, seconds }) => ({
    headers: ['NETWORK', 'SUBNET', 'SERVICES', ...summaryHeaders],
    texts: 2,
    rows: cluster.networks.map(({ name, subnets }) => {
      const { cells, badness } = summary(
        flows.filter(({ networks }) => networks.includes(name)),
        seconds,
      );
      const services = cluster.services.filter(({ networks }) => networks.includes(name)).length;
      return { name, badness, cells: [name, subnets[0] ?? '', String(services), ...cells] };
    }),
  }),
  denials: ({ denials }) => ({
    headers: denialHeaders,
    texts: denialHeaders.length,
    rows: denials.map((each) => ({
      name: each.client,
      badness: each.verdict === 'deny' ? 2 : 0,
      cells: denialCells(each),
    })),
  }),
};

/** @returns the number that a cell shows, so that `9 kB/s` comes after `1 MB/s`. */
function numberOf(cell: string): number {
  const [, digits = '', unit = ''] = /^([\d.]+)\s?([kMGT]?)/.exec(cell) ?? [];
  return digits === '' ? Number.NEGATIVE_INFINITY : Number(digits) * 1000 ** ' kMGT'.indexOf(unit || ' ');
}

function sorted({ rows, headers, texts }: Table, sort: number): readonly Row[] {
  const column = sort % (headers.length + 1);
  if (column === 0) return [...rows].sort((left, right) => right.badness - left.badness);
  const cell = (row: Row): string => row.cells[column - 1] ?? '';
  return [...rows].sort((left, right) =>
    column <= texts
      ? cell(left).localeCompare(cell(right), undefined, { numeric: true })
      : numberOf(cell(right)) - numberOf(cell(left)),
  );
}

/** @returns the rows that the filter lets through, in order. */
function rowsOf(model: Model, table: Table): readonly Row[] {
  const words = model.filter.toLowerCase();
  return sorted(table, model.sort).filter(({ name, cells }) =>
    `${name} ${cells.join(' ')}`.toLowerCase().includes(words),
  );
}

const cursorOf = (model: Model, rows: readonly Row[]): number => Math.min(model.cursor, Math.max(0, rows.length - 1));

export function selectedOf(model: Model, data: Data): Selected | undefined {
  const rows = rowsOf(model, tables[model.view](data));
  return rows[cursorOf(model, rows)];
}

/** @returns as many lines as the terminal has. */
export function draw(model: Model, data: Data, size: { width: number; height: number }, isColoured: boolean): string[] {
  const paint = (colour: keyof typeof colours, text: string): string =>
    isColoured ? styleText(colours[colour], text, { validateStream: false }) : text;
  const fit = (text: string): string => text.slice(0, size.width);
  const room = Math.max(1, size.height - frameLines);
  const head = [fit(titleOf(data)), fit(viewsLine(model, data))];
  if (model.page !== undefined) {
    const { title, lines, scroll } = model.page;
    const shown = lines.slice(scroll, scroll + room).map(fit);
    return [...head, fit(title), ...fill(shown, room), paint('dim', fit('Up and Down scroll  Esc back'))];
  }
  const table = tables[model.view](data);
  const rows = rowsOf(model, table);
  const cursor = cursorOf(model, rows);
  const [header = '', ...lines] = alignColumns([table.headers, ...rows.map(({ cells }) => cells)], table.texts)
    .trimEnd()
    .split('\n');
  const first = Math.max(0, cursor - room + 1);
  const shown = lines.slice(first, first + room).map((line, index) => {
    const isSelected = first + index === cursor;
    const text = fit(`${isSelected ? '>' : ' '} ${line}`);
    if (isSelected) return paint('selected', text.padEnd(size.width));
    return (rows[first + index]?.badness ?? 0) > 1 ? paint('bad', text) : text;
  });
  const last = model.typing === undefined ? hints : `${model.typing.kind === 'filter' ? '/' : ':'}${model.typing.text}`;
  return [...head, fit(`  ${header}`), ...fill(shown, room), paint('dim', fit(last))];
}

const fill = (lines: readonly string[], count: number): string[] =>
  Array.from({ length: count }, (_, index) => lines[index] ?? '');

function titleOf({ cluster, findings, denials }: Data): string {
  // A cause is as bad as its worst symptom.
  const causes = [
    ...Map.groupBy(findings.filter(isProblem), ({ symptomOf, subject }) => symptomOf ?? subject).values(),
  ];
  const failing = causes.filter((own) => own.some(({ severity }) => severity === 'fail')).length;
  const denied = denials.filter(({ verdict }) => verdict === 'deny').length;
  const counts = [`${failing} FAIL`, `${causes.length - failing} WARN`, `${denied} DENIED`];
  const problems = counts.filter((text) => !text.startsWith('0'));
  if (findings.some(({ unchecked }) => unchecked !== undefined)) problems.push('NOT ALL CHECKED');
  const running = cluster.tasks.filter(({ state }) => state === 'running').length;
  const parts = [
    'skein top',
    `${cluster.nodes.length} nodes`,
    `${cluster.services.length} services`,
    `${running} tasks`,
    problems.join(' '),
    new Date().toTimeString().slice(0, 8),
  ];
  return parts.filter(Boolean).join('   ');
}

function viewsLine(model: Model, data: Data): string {
  const names = views.map((name) => {
    const title = `${name.charAt(0).toUpperCase()}${name.slice(1)}`;
    return name === model.view ? `[${title}]` : ` ${title} `;
  });
  const { headers } = tables[model.view](data);
  const column = headers[(model.sort % (headers.length + 1)) - 1];
  const order = column === undefined ? 'worst first' : `sorted by ${column}`;
  return `${names.join(' ')}   ${order}${model.filter === '' ? '' : `   /${model.filter}`}`;
}
