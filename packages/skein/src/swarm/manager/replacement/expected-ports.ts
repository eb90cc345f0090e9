/** Tells a new task which ports it has to open before it counts as running (docs/adr/0036-readiness.md). */
import { create } from '@bufbuild/protobuf';
import { defaultReadyMs, longestReadyMs, readRoutes, skeinLabels } from '../../../base/labels/index.ts';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskSpec_HttpsPart } from '../../../base/swarmkit/gen/specs_pb.js';
import { type ExpectedPorts, ExpectedPortsSchema, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { allPorts, portName, readyMsOf, targetOf } from '../../spec/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { createdMs, hasSameSpec, isServing, type NewTask, newTask, stateOf } from '../model/tasks.ts';

/** A task may take this many times as long as an earlier one did. */
const slowerStart = 3;
/** A large service is judged by a few of its tasks, so that the work for each new task stays small. */
const mostModels = 16;

/** Stores a new task of a service. */
export function createTask(tx: WriteTransaction, wanted: Omit<NewTask, 'cluster'>): Task {
  const task = newTask({ ...wanted, cluster: tx.list('cluster')[0] });
  task.expectedPorts = expectedPortsOf(tx, task);
  tx.create('task', task);
  return task;
}

function expectedPortsOf(tx: ReadTransaction, task: Task): ExpectedPorts | undefined {
  const chosenMs = readyMsOf(task.serviceAnnotations);
  // The proxy's ports depend on its configuration, and its node checks it by itself.
  if (chosenMs === 0 || task.jobIteration || task.spec?.https === TaskSpec_HttpsPart.PROXY) return undefined;
  const models = modelsOf(tx, task);
  const [model] = models;
  // One replica alone may listen because it is the leader of the others.
  const usual = model ? portsOf(model).filter((port) => models.every((each) => portsOf(each).includes(port))) : [];
  const isListened = models.every((each) => portsOf(each).length > 0);
  const required = [...new Set([...behindProxy(task, model), ...(model ? published(task, model, usual) : [])])];
  // Ports that the kernel chooses differ from replica to replica.
  if (model && isListened && usual.length === 0) usual.push(...portsOf(model));
  if (required.length + usual.length === 0) return undefined;
  const usualMs = models.map(({ status, expectedPorts }) => {
    const listening = status?.container?.listening;
    return listening ? slowerStart * listening.afterMs : (expectedPorts?.timeoutMs ?? 0);
  });
  const timeoutMs = chosenMs ?? Math.min(Math.max(defaultReadyMs, ...usualMs), longestReadyMs);
  return create(ExpectedPortsSchema, { required, usual, timeoutMs });
}

const hasReported = ({ status }: Task): boolean => status?.container?.listening !== undefined;

/** A task that never was ready passes on what was expected of it. */
const portsOf = (task: Task): string[] => task.status?.container?.listening?.ports ?? task.expectedPorts?.usual ?? [];

/** @returns the tasks that show how the new one will listen. Those with its spec know best, as in a rollback. */
function modelsOf(tx: ReadTransaction, task: Task): Task[] {
  const tasks = tx.tasksByService(task.serviceId);
  const serving = [
    ...tasks
      .values()
      .filter((other) => isServing(other) && hasReported(other))
      .take(mostModels),
  ];
  const alike = serving.filter((other) => hasSameSpec(task, other));
  if (alike.length > 0) return alike;
  const earlier = tasks
    .filter(({ slot, nodeId }) => slot === task.slot && (slot > 0n || nodeId === task.nodeId))
    // A task that has ended by itself without a port may have been about to open one.
    .filter((other) => portsOf(other).length > 0 || (hasReported(other) && stateOf(other) === TaskState.SHUTDOWN))
    .sort((a, b) => Number(hasReported(b)) - Number(hasReported(a)) || createdMs(b) - createdMs(a));
  const twin = earlier.find((other) => hasReported(other) && hasSameSpec(task, other));
  return twin ? [twin] : serving.length > 0 ? serving : earlier.slice(0, 1);
}

const httpsPorts = ({ spec, serviceAnnotations }: Task): string[] =>
  spec?.https === TaskSpec_HttpsPart.BACKEND
    ? readRoutes(serviceAnnotations?.labels[skeinLabels.https.key] ?? '').routes.map(({ port }) =>
        portName(port, 'tcp'),
      )
    : [];

/** A service that has served some of its names need not open the port of another one that has never worked. */
function behindProxy(task: Task, model: Task | undefined): string[] {
  const ports = httpsPorts(task);
  const unused = model && hasReported(model) ? httpsPorts(model).filter((port) => !portsOf(model).includes(port)) : [];
  const used = ports.filter((port) => !unused.includes(port));
  return used.length > 0 ? used : ports;
}

/** @returns the targets of the published ports at which the model has answered. Others may never open. */
function published(task: Task, model: Task, usual: readonly string[]): string[] {
  const answers = (port: string): boolean =>
    usual.includes(port) && !model.status?.container?.listening?.narrowPorts.includes(port);
  const before = allPorts(model.endpoint?.spec).filter((port) => port.publishedPort !== 0 && answers(targetOf(port)));
  return allPorts(task.endpoint?.spec)
    .filter(
      (port) =>
        answers(targetOf(port)) ||
        before.some(
          ({ publishedPort, protocol }) => publishedPort === port.publishedPort && protocol === port.protocol,
        ),
    )
    .map(targetOf);
}
