import { CommandError } from '../../base/command-error.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { asList, asNumber, asObject, asText, at, type JsonObject } from '../../base/json.ts';
import { naturalOrder } from '../../base/natural-order.ts';
import type { Context } from '../command/command.ts';
import type { Flags } from '../command/flags.ts';
import { ago, ellipsis, type Listing, printList, shortId } from '../output/index.ts';
import { portText } from './ports.ts';

/** Flags of all commands that list tasks. */
export const taskFlags = `
  -f, --filter filter  Filter output based on conditions provided
  --format string      Pretty-print tasks using a Go template
  --no-resolve         Do not map IDs to Names
  --no-trunc           Do not truncate output
  -q, --quiet          Only display task IDs
`;

/** Length at which tables cut errors without `--no-trunc` (docker/cli command/task: maxErrLength). */
const maxErrorLength = 30;

interface Row {
  readonly task: JsonObject;
  readonly name: string;
  readonly node: string;
  readonly full: boolean;
}

const title = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);
const taskId = ({ task, full }: Row) => (full ? asText(task.ID) : shortId(asText(task.ID)));

function currentState({ task }: Row): string {
  const status = asObject(task.Status);
  return `${title(asText(status.State))} ${ago(asText(status.Timestamp)).replace(/^[A-Z]/, (letter) => letter.toLowerCase())}`;
}

function errorColumn({ task, full }: Row): string {
  const text = asText(at(task, 'Status', 'Err'));
  if (text === '') return '';
  return `"${full ? text : ellipsis(text, maxErrorLength)}"`;
}

const listing: Listing<Row> = {
  goType: '*task.taskContext',
  table: ['ID', 'Name', 'Image', 'Node', 'DesiredState', 'CurrentState', 'Error', 'Ports'],
  quiet: 'ID',
  columns: {
    ID: { header: 'ID', value: taskId },
    Name: { header: 'NAME', value: ({ name }) => name },
    Image: { header: 'IMAGE', value: imageColumn },
    Node: { header: 'NODE', value: ({ node }) => node },
    DesiredState: { header: 'DESIRED STATE', value: ({ task }) => title(asText(task.DesiredState)) },
    CurrentState: { header: 'CURRENT STATE', value: currentState },
    Error: { header: 'ERROR', value: errorColumn },
    Ports: {
      header: 'PORTS',
      value: ({ task }) =>
        asList(at(task, 'Status', 'PortStatus', 'Ports'))
          .map((port) => portText(asObject(port)))
          .join(','),
    },
  },
};

/** The image without its digest if it also has a tag. */
function imageColumn({ task, full }: Row): string {
  const image = asText(at(task, 'Spec', 'ContainerSpec', 'Image'));
  return full ? image : imageWithoutDigest(image);
}

/** `ubuntu:latest@sha256:…` → `ubuntu:latest`. */
export function imageWithoutDigest(image: string): string {
  return image.replace(/@sha256:[0-9a-f]{64}$/, '');
}

/** Prints tasks sorted by slot, with a slot's older tasks indented below the newest. */
export async function printTasks(context: Context, flags: Flags, tasks: readonly JsonObject[]): Promise<void> {
  const names = new NameResolver(context, flags.on('no-resolve'));
  // docker always prints full IDs with --quiet.
  const full = flags.on('no-trunc') || flags.on('quiet');
  const labels = new Map<string, string>();
  for (const task of tasks) labels.set(asText(task.ID), await names.task(task));
  const isTable = !flags.changed('format') || flags.text('format').startsWith('table');
  const rows: Row[] = [];
  let previous = '';
  for (const task of sorted(tasks, labels)) {
    const own = labels.get(asText(task.ID)) ?? '';
    const name = isTable && own === previous && own !== '' ? ` \\_ ${own}` : own;
    rows.push({ task, full, name, node: await names.node(asText(task.NodeID)) });
    previous = own;
  }
  printList(context.out, listing, rows, { format: flags.text('format'), quiet: flags.on('quiet') });
}

function sorted(tasks: readonly JsonObject[], labels: ReadonlyMap<string, string>): JsonObject[] {
  const created = (task: JsonObject) => Date.parse(asText(task.CreatedAt));
  const name = (task: JsonObject) => labels.get(asText(task.ID)) ?? '';
  return [...tasks].sort((left, right) => naturalOrder(name(left), name(right)) || created(right) - created(left));
}

/** Resolves the IDs of services and nodes to names, with one request per ID. Bounded by the number of tasks listed. */
export class NameResolver {
  readonly #context: Context;
  readonly #verbatim: boolean;
  readonly #known = new Map<string, Promise<string>>();

  /** @param verbatim do not resolve IDs. */
  constructor(context: Context, verbatim: boolean) {
    this.#context = context;
    this.#verbatim = verbatim;
  }

  /** @returns `web.1`, or `web.<node ID>` for a task of a global service. */
  async task(task: JsonObject): Promise<string> {
    const service = await this.#name(`/services/${asText(task.ServiceID)}`, asText(task.ServiceID), ['Spec', 'Name']);
    const slot = asNumber(task.Slot);
    return service === '' ? '' : `${service}.${slot > 0 ? slot : asText(task.NodeID)}`;
  }

  /** @returns the node's host name, or its ID if the node is unknown. */
  async node(id: string): Promise<string> {
    return await this.#name(`/nodes/${id}`, id, ['Description', 'Hostname']);
  }

  #name(path: string, id: string, field: readonly string[]): Promise<string> {
    if (this.#verbatim || id === '') return Promise.resolve(id);
    let name = this.#known.get(path);
    if (!name) {
      name = this.#ask(path, id, field);
      this.#known.set(path, name);
    }
    return name;
  }

  async #ask(path: string, id: string, field: readonly string[]): Promise<string> {
    try {
      return asText(at(await this.#context.client.json('GET', path), ...field)) || id;
    } catch (error) {
      // An object that was removed in the meantime keeps its ID as its name.
      if (error instanceof EngineError && error.status === 404) return id;
      throw error instanceof CommandError ? error : new CommandError(String(error), 1, { cause: error });
    }
  }
}
