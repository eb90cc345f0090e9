/** Warns the client whose update replaces a task that has its data beside its volume. */
import { rescueAdvice } from '../base/containers/rescue.ts';
import type { Rescue } from '../base/containers/rescue-facts.ts';
import { errorText, hasFeature, withTimeout } from '../base/index.ts';
import type { Service } from '../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../base/swarmkit/gen/specs_pb.js';
import { Mount_Type, NodeStatus_State } from '../base/swarmkit/gen/types_pb.js';
import { isOnNode, mountsOf, nodeName, serviceName } from '../swarm/manager/index.ts';
import type { Engine } from './types.ts';

const patienceMs = 5_000;
/** The tasks of a service behave alike, and the doctor names them all. */
const mostNodes = 4;
const mostWarnings = 3;

export async function rescueWarnings(
  { swarm, nodeVolumes }: Engine,
  service: Service,
  next: ServiceSpec,
  signal: AbortSignal,
): Promise<string[]> {
  const hasData = mountsOf(service.spec?.task).some(
    ({ type, source, readOnly }) => type !== Mount_Type.TMPFS && source !== '' && !readOnly,
  );
  if (!hasData || service.jobStatus) return [];
  const { store } = swarm.control();
  const tasks = store.view((tx) => tx.tasksByService(service.id).filter(isOnNode));
  const nodes = store
    .view((tx) => [...new Set(tasks.map(({ nodeId }) => nodeId))].flatMap((id) => tx.get('node', id) ?? []))
    .filter((node) => hasFeature(node, 'rescues') && node.status?.state === NodeStatus_State.READY);
  const hasOneTask = next.mode.case === 'replicated' ? next.mode.value.replicas <= 1n : nodes.length <= 1;
  const sources = mountsOf(next.task).map(({ source }) => source);
  const ask = async (nodeId: string): Promise<string[]> => {
    const node = store.view((tx) => nodeName(tx, nodeId));
    try {
      const found = await nodeVolumes.rescues(nodeId, serviceName(service), withTimeout(signal, patienceMs));
      const rescues = found.map((each) => ({ ...each, state: stateAfter(each, sources) }));
      // Once the service mounts a rescued volume, only the doctor reminds of the others.
      const isNews = (slot: string) =>
        rescues.some((each) => each.slot === slot && ['due', 'excess'].includes(each.state));
      return rescueAdvice(rescues, node, () => hasOneTask)
        .filter(({ state, slot }) => state !== 'solved' || isNews(slot))
        .map(({ seen, remedies }) => [`WARNING: ${seen}`, ...remedies].join('\n  '));
    } catch (error) {
      signal.throwIfAborted();
      return [
        `WARNING: cannot tell whether ${serviceName(service)} has data beside its volumes on ${node} (${errorText(error)}): run "skein doctor"`,
      ];
    }
  };
  return (await Promise.all(nodes.slice(0, mostNodes).map(({ id }) => ask(id)))).flat().slice(0, mostWarnings);
}

/** A stack's file may lack the mount that its service got from a command. */
function stateAfter({ volume, state }: Rescue, sources: readonly string[]): Rescue['state'] {
  if (sources.includes(volume)) return 'mounted';
  return state === 'mounted' ? 'kept' : state;
}
