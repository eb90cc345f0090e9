/** The state of `skein top`, and how keys change it. Pure. */
import type { Finding } from '../../../observe/doctor/index.ts';
import type { ClusterState, Denial, Flow, FlowsUpdate } from '../../../observe/traffic/types.ts';

export const views = ['services', 'pairs', 'nodes', 'networks', 'denials'] as const;
export type View = (typeof views)[number];

/** The latest events of /skein/live. */
export interface Data {
  readonly cluster: ClusterState;
  readonly flows: readonly Flow[];
  readonly denials: readonly Denial[];
  readonly seconds: number;
  readonly findings: readonly Finding[];
}

/** A text over the table, such as a trace. */
export interface Page {
  readonly title: string;
  readonly lines: readonly string[];
  readonly scroll: number;
}

export interface Model {
  readonly view: View;
  /** Selected line. */
  readonly cursor: number;
  /** Column by which the table is sorted; 0 = worst first. */
  readonly sort: number;
  readonly filter: string;
  /** The user's input after `/` or `:`, until Enter. */
  readonly typing: { readonly kind: 'filter' | 'command'; readonly text: string } | undefined;
  readonly page: Page | undefined;
  /** Views that Esc goes back to. */
  readonly back: readonly Pick<Model, 'view' | 'filter'>[];
}

export const start: Model = {
  view: 'services',
  cursor: 0,
  sort: 0,
  filter: '',
  typing: undefined,
  page: undefined,
  back: [],
};

/** The terminal carries out this action after a key. */
export type Action =
  | { readonly kind: 'quit' }
  | { readonly kind: 'doctor' }
  | { readonly kind: 'trace'; readonly client: string; readonly server: string; readonly port: number }
  | undefined;

/** The selected row: its name, and the flow that it stands for. */
export interface Selected {
  readonly name: string;
  readonly flow?: Flow | undefined;
}

const keys = { up: '\u001b[A', down: '\u001b[B', right: '\u001b[C', left: '\u001b[D', escape: '\u001b' } as const;
const interrupt = '\u0003';
const deletes = ['\u007f', '\b'];

/** @returns the keys in a chunk of input. A terminal sends an arrow as three characters, and pasted text at once. */
export function keysIn(text: string): string[] {
  const found: string[] = [];
  for (let at = 0; at < text.length; at += found.at(-1)?.length ?? 1)
    found.push(text.slice(at, at + (text.startsWith('\u001b[', at) ? keys.up.length : 1)));
  return found;
}

export const helpPage: Page = {
  title: 'Keys',
  scroll: 0,
  lines: [
    'Up, Down, j, k    select a line, or scroll',
    'Tab, Left, Right  next or previous view',
    'Enter             open: the connections of a service, node or network',
    'Esc               back',
    '/                 filter the lines',
    ':                 go to a view: services, pairs, nodes, networks, denials; or q',
    's                 sort by the next column',
    't                 trace the way of a connection',
    'd                 run the doctor',
    'q, Ctrl-C         quit',
  ],
};

/** These names of traffic/endpoints.ts stand for many addresses, so a trace cannot start or end there. */
const notTraced = ['outside', 'any'];
const noTracePage: Page = {
  title: 'skein trace',
  scroll: 0,
  lines: ['A trace needs a container at both ends: select a connection between two services.'],
};

/** @param key as the terminal sends it. @param selected undefined if the table is empty. */
export function press(model: Model, key: string, selected: Selected | undefined): readonly [Model, Action] {
  if (key === interrupt) return [model, { kind: 'quit' }];
  if (model.typing !== undefined) return type(model, model.typing, key);
  if (model.page !== undefined) return [turn(model, model.page, key), undefined];
  const step = { [keys.up]: -1, k: -1, [keys.down]: 1, j: 1 }[key];
  if (step !== undefined) return [{ ...model, cursor: Math.max(0, model.cursor + step) }, undefined];
  const direction = { '\t': 1, [keys.right]: 1, [keys.left]: -1 }[key];
  if (direction !== undefined) return [show(model, neighbour(model.view, direction)), undefined];
  switch (key) {
    case 'q':
      return [model, { kind: 'quit' }];
    case '?':
      return [{ ...model, page: helpPage }, undefined];
    case '/':
    case ':':
      return [{ ...model, typing: { kind: key === '/' ? 'filter' : 'command', text: '' } }, undefined];
    case 's':
      return [{ ...model, sort: model.sort + 1 }, undefined];
    case 'd':
      return [model, { kind: 'doctor' }];
    case 't':
      return selected?.flow === undefined ? [model, undefined] : trace(model, selected.flow);
    case '\r':
      return [selected === undefined || model.view === 'pairs' ? model : open(model, selected.name), undefined];
    case keys.escape:
      return [goBack(model), undefined];
    default:
      return [model, undefined];
  }
}

function trace(model: Model, { client, server, ports }: Flow): readonly [Model, Action] {
  if ([client, server].some((name) => notTraced.includes(name))) return [{ ...model, page: noTracePage }, undefined];
  const port = ports.find((each) => each.endsWith('/tcp')) ?? '0';
  return [model, { kind: 'trace', client, server, port: Number.parseInt(port, 10) }];
}

const show = (model: Model, view: View): Model => ({ ...model, view, cursor: 0, sort: 0, filter: '', back: [] });

function neighbour(view: View, direction: number): View {
  return views.at((views.indexOf(view) + direction) % views.length) ?? view;
}

function open(model: Model, name: string): Model {
  const { view, filter, back } = model;
  return { ...model, view: 'pairs', cursor: 0, sort: 0, filter: name, back: [...back, { view, filter }] };
}

function goBack(model: Model): Model {
  const last = model.back.at(-1);
  if (last === undefined) return { ...model, filter: '' };
  return { ...model, ...last, cursor: 0, sort: 0, back: model.back.slice(0, -1) };
}

function type(model: Model, { kind, text }: NonNullable<Model['typing']>, key: string): readonly [Model, Action] {
  const done = { ...model, typing: undefined, cursor: 0 };
  if (key === keys.escape) return [done, undefined];
  if (key === '\r') {
    if (kind === 'filter') return [{ ...done, filter: text }, undefined];
    if (text === 'q') return [done, { kind: 'quit' }];
    const view = views.find((name) => text !== '' && name.startsWith(text));
    return [view === undefined ? done : show(done, view), undefined];
  }
  const typed = deletes.includes(key) ? text.slice(0, -1) : text + (/^[\x20-\x7e]$/.test(key) ? key : '');
  // A filter takes effect while it is typed.
  const filter = kind === 'filter' ? typed : model.filter;
  return [{ ...model, filter, cursor: 0, typing: { kind, text: typed } }, undefined];
}

function turn(model: Model, page: Page, key: string): Model {
  const step = { [keys.up]: -1, k: -1, [keys.down]: 1, j: 1, ' ': 10 }[key];
  if (step === undefined) return [keys.escape, 'q', '\r', '?'].includes(key) ? { ...model, page: undefined } : model;
  const scroll = Math.min(Math.max(0, page.scroll + step), Math.max(0, page.lines.length - 1));
  return { ...model, page: { ...page, scroll } };
}

/** Applies an event `flows`. */
export function updateFlows(flows: readonly Flow[], update: FlowsUpdate): readonly Flow[] {
  if (update.complete) return update.flows;
  const keyOf = ({ client, server }: Pick<Flow, 'client' | 'server'>): string => `${client} ${server}`;
  const changed = new Set([...update.flows, ...update.gone].map(keyOf));
  return [...flows.filter((flow) => !changed.has(keyOf(flow))), ...update.flows];
}
