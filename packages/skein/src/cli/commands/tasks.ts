import { evidenceIn } from '../../base/containers/evidence.ts';
import type { Service, SwarmNode, Task } from '../../base/engine-api/index.ts';
import { NameResolver } from '../../base/engine-client/names.ts';
import { awaitedBy, stepOf } from '../../base/engine-client/progress.ts';
import { inOrder } from '../../base/engine-client/together.ts';
import { naturalOrder } from '../../base/text/natural-order.ts';
import { printable } from '../../base/text/printable.ts';
import type { Context } from '../command/command.ts';
import type { Flags } from '../command/flags.ts';
import { ago, ellipsis, type Listing, printList, shortId } from '../output/index.ts';
import { title } from '../output/text.ts';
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
  readonly task: Task;
  readonly name: string;
  readonly node: string;
  readonly full: boolean;
}

const taskId = ({ task, full }: Row) => (full ? (task.ID ?? '') : shortId(task.ID ?? ''));

function currentState({ task }: Row): string {
  const status = task.Status ?? {};
  return `${title(status.State ?? '')} ${ago(status.Timestamp).replace(/^[A-Z]/, (letter) => letter.toLowerCase())}`;
}

function errorColumn({ task, full }: Row): string {
  const text = task.Status?.Err;
  if (!text) return '';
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
    DesiredState: { header: 'DESIRED STATE', value: ({ task }) => title(task.DesiredState ?? '') },
    CurrentState: { header: 'CURRENT STATE', value: currentState },
    Error: { header: 'ERROR', value: errorColumn },
    Ports: {
      header: 'PORTS',
      value: ({ task }) => (task.Status?.PortStatus?.Ports ?? []).map((port) => portText(port)).join(','),
    },
  },
};

/** The image without its digest if it also has a tag. */
function imageColumn({ task, full }: Row): string {
  const image = task.Spec?.ContainerSpec?.Image ?? '';
  return full ? image : imageWithoutDigest(image);
}

/** `ubuntu:latest@sha256:…` → `ubuntu:latest`. */
export function imageWithoutDigest(image: string): string {
  return image.replace(/@sha256:[0-9a-f]{64}$/, '');
}

/** The requests for the names run beside the one for the tasks. */
export interface Listed {
  readonly tasks: Promise<readonly Task[]>;
  readonly services: () => Promise<readonly Service[]> | readonly Service[];
  /** By default all. */
  readonly nodes?: readonly SwarmNode[];
}

/** Prints tasks sorted by slot, with a slot's older tasks indented below the newest. */
export async function printTasks(context: Context, flags: Flags, listed: Listed): Promise<void> {
  const isVerbatim = flags.on('no-resolve');
  const [tasks, services, nodes] = await inOrder([
    listed.tasks,
    isVerbatim ? [] : listed.services(),
    isVerbatim ? [] : (listed.nodes ?? context.client.list('/nodes')),
  ]);
  const names = new NameResolver(context.client, isVerbatim).learn(services, nodes);
  // docker always prints full IDs with --quiet.
  const full = flags.on('no-trunc') || flags.on('quiet');
  const labels = new Map<string, string>();
  for (const task of tasks) labels.set(task.ID ?? '', await names.task(task));
  const isTable = !flags.changed('format') || flags.text('format').startsWith('table');
  const rows: Row[] = [];
  let previous = '';
  for (const task of sorted(tasks, labels)) {
    const own = labels.get(task.ID ?? '') ?? '';
    const name = isTable && own === previous && own !== '' ? ` \\_ ${own}` : own;
    rows.push({ task, full, name, node: await names.node(task.NodeID ?? '') });
    previous = own;
  }
  printList(context.out, listing, rows, { format: flags.text('format'), quiet: flags.on('quiet') });
  if (!full && !flags.changed('format')) printEvidence(context, rows, labels);
}

/** The table cuts errors where the reason begins. So each service's latest one, and a wait, follow in full on standard error. */
function printEvidence({ err }: Context, rows: readonly Row[], labels: ReadonlyMap<string, string>): void {
  const failed = rows.map(({ task }) => task).filter(({ Status }) => evidenceIn(Status?.Err ?? ''));
  const latest = new Map(failed.sort((a, b) => created(a) - created(b)).map((task) => [task.ServiceID, task]));
  for (const { ID, Status } of latest.values())
    err.write(`${printable(`Last failure of ${labels.get(ID ?? '')}: ${Status?.Err}`)}\n`);
  const waiting = rows.map(({ task }) => task).filter((task) => waitOf(task));
  for (const task of new Map(waiting.map((each) => [each.ServiceID, each])).values())
    err.write(`${printable(`${labels.get(task.ID ?? '')} is waiting: ${waitOf(task)}`)}\n`);
}

function waitOf(task: Task): string | undefined {
  return task.DesiredState === 'shutdown' ? undefined : (awaitedBy([task]) ?? stepOf(task)?.detail);
}

const created = (task: Task): number => Date.parse(task.CreatedAt ?? '');

function sorted(tasks: readonly Task[], labels: ReadonlyMap<string, string>): Task[] {
  const name = (task: Task) => labels.get(task.ID ?? '') ?? '';
  return [...tasks].sort((left, right) => naturalOrder(name(left), name(right)) || created(right) - created(left));
}
