/**
 * Lets a release change the port of skein.https (docs/adr/0034-https.md). The proxy uses the port of the service's oldest task,
 * and each later task redirects that port to its own.
 */
import { isDeepStrictEqual } from 'node:util';
import { clone, create } from '@bufbuild/protobuf';
import { timestampMs } from '@bufbuild/protobuf/wkt';
import { addressOf, longestWaitMs, type Route, readRoutes, skeinLabels } from '../../../../base/labels/index.ts';
import { ProxyRedirectsSchema, type Service, type Task, TaskSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { TaskSpec_HttpsPart } from '../../../../base/swarmkit/gen/specs_pb.js';
import { portName } from '../../../spec/index.ts';
import type { ReadTransaction, StoreEvent, WriteTransaction } from '../../../store/index.ts';
import { labelsOf } from '../../addresses/policy.ts';
import type { LoopTask } from '../../model/loop.ts';
import { createdMs, isAlive, isDown, isOutdated, isStopping, isWanted } from '../../model/tasks.ts';
import { type Claim, isBackend } from './sites.ts';

const { key } = skeinLabels.https;

const isBackendTask = ({ spec }: Task): boolean => spec?.https === TaskSpec_HttpsPart.BACKEND;
const storedLabel = ({ serviceAnnotations }: Task): string => serviceAnnotations?.labels[key] ?? '';

/** A label that changes alone applies to the tasks that run. */
function labelOf(tx: ReadTransaction, service: Service, task: Task): string {
  const wanted = labelsOf(service)[key] ?? '';
  return storedLabel(task) === wanted || !isAlive(task) || isOutdated(tx, service, task) ? storedLabel(task) : wanted;
}

const portAt = (label: string, address: string): number | undefined =>
  readRoutes(label).routes.find((route) => addressOf(route) === address)?.port;

const oldestFirst = (tx: ReadTransaction, { id }: Service): Task[] =>
  tx
    .tasksByService(id)
    .filter(isBackendTask)
    .sort((a, b) => createdMs(a) - createdMs(b));

/** @returns the port to which the proxy connects. */
export function dialedPort(tx: ReadTransaction, claim: Claim): number {
  const { service, port } = claim;
  const isUp = ({ nodeId }: Task): boolean => !isDown(tx.get('node', nodeId));
  const present = oldestFirst(tx, service).filter(
    (task) => (isWanted(task) && isAlive(task)) || (isStopping(task) && isUp(task)),
  );
  const labels = new Set(present.map((task) => labelOf(tx, service, task)));
  if (labels.size === 1 && labels.has(labelsOf(service)[key] ?? '')) return port;
  return [...labels].flatMap((label) => portAt(label, addressOf(claim)) ?? [])[0] ?? port;
}

/** @returns whether the event may change a result of `dialedPort`. */
export function changesTasks({ table, action, object, previous }: StoreEvent): boolean {
  if (table !== 'task' || !isBackendTask(object as Task)) return false;
  const facts = (task: Task): string => `${isAlive(task)} ${isWanted(task)}`;
  return action !== 'update' || facts(object as Task) !== facts(previous as Task);
}

/** Keeps the label and the redirects of each task up to date. */
export const portKeeper: LoopTask = {
  name: 'ports of the proxy',
  notice: (events) =>
    events.some(({ table, action, object }) =>
      table === 'service'
        ? isBackend(object as Service)
        : table === 'task' && action === 'create' && isBackendTask(object as Task),
    ),
  run: ({ store, clock }) =>
    store.update((tx) => {
      for (const service of tx.list('service').filter(isBackend)) updateTasks(tx, service, clock.date());
      return tx.isFull ? clock.date() : undefined;
    }),
};

function updateTasks(tx: WriteTransaction, service: Service, now: number): void {
  const earlier = new Set<string>();
  for (const stored of oldestFirst(tx, service)) {
    const label = labelOf(tx, service, stored);
    if (isAlive(stored) && !tx.isFull) updateTask(tx, stored, label, earlier);
    // A request that waits keeps its port, also after the proxy's reload.
    const endedMs = stored.status?.timestamp ? timestampMs(stored.status.timestamp) : 0;
    if (isAlive(stored) || now < endedMs + longestWaitMs) earlier.add(label);
  }
}

function updateTask(tx: WriteTransaction, stored: Task, label: string, earlier: ReadonlySet<string>): void {
  const others = [...earlier].filter((other) => other !== label);
  if (label === storedLabel(stored) && others.length === 0) return;
  const own = readRoutes(label).routes;
  const before = stored.proxyRedirects?.ports ?? {};
  const added = others.flatMap((other) => readRoutes(other).routes.flatMap((route) => redirectOf(route, own)));
  const isOwn = (port: number | string): boolean => own.some((route) => route.port === Number(port));
  const ports = Object.fromEntries(
    [...added, ...Object.entries(before)].filter(([from, to]) => !isOwn(from) && isOwn(to)),
  );
  const isSame = isDeepStrictEqual(ports, { ...before });
  if (isSame && label === storedLabel(stored)) return;
  const task = clone(TaskSchema, stored);
  if (task.serviceAnnotations) task.serviceAnnotations.labels[key] = label;
  if (task.expectedPorts) task.expectedPorts.required = withPortsOf(label, stored);
  if (!isSame) task.proxyRedirects = create(ProxyRedirectsSchema, { ports });
  tx.update('task', task);
}

/** @returns the ports that a task has to open after its label has changed. So a corrected port makes a late task ready. */
function withPortsOf(label: string, task: Task): string[] {
  const portsIn = (text: string) => new Set(readRoutes(text).routes.map(({ port }) => portName(port, 'tcp')));
  const [before, after] = [portsIn(storedLabel(task)), portsIn(label)];
  return [
    ...new Set(task.expectedPorts?.required).difference(before.difference(after)).union(after.difference(before)),
  ];
}

const redirectOf = (earlier: Route, own: readonly Route[]): (readonly [number, number])[] =>
  own.filter((route) => addressOf(route) === addressOf(earlier)).map(({ port }) => [earlier.port, port]);
