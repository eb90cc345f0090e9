/** Limits the addresses that the stacks of a key take on the networks that they share with others. */
import { proxyName, skeinLabels } from '../../base/labels/index.ts';
import type { Network } from '../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { addressCount, isAlive, isIngressPort, nameOf, satisfiesPlacement } from '../../swarm/manager/index.ts';
import { allPorts } from '../../swarm/spec/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import { type DeployRole, type Role, refusal } from './roles.ts';
import { isOwn } from './stack-owner.ts';

/** Call it without a pause before the change, or parallel requests would each fit. @throws SkeinError PermissionDenied */
export function checkAddresses(tx: ReadTransaction, role: Role | undefined, spec: ServiceSpec): void {
  if (role?.Role !== 'deploy') return;
  const specs = tx
    .list('service')
    .flatMap((each) => (each.spec && isOwn(role, each.spec.annotations?.labels) ? each.spec : []));
  const changed = [spec, ...specs.filter((each) => each.annotations?.name !== spec.annotations?.name)];
  for (const network of tx.list('network')) {
    const size = addressCount(network);
    if (size === 0 || !isOn(spec, network) || isOwn(role, network.spec?.annotations?.labels)) continue;
    const demandOf = (all: readonly ServiceSpec[]): number =>
      all.reduce((sum, each) => sum + (isOn(each, network) ? 1 + tasksOf(tx, each) : 0), 0);
    const [before, after] = [demandOf(specs), demandOf(changed)];
    const limit = role.Addresses ?? Math.ceil(size / 4);
    const remedy = 'run fewer tasks, or let an administrator raise --addresses of the grant';
    if (after > Math.max(limit, before))
      throw refusal(
        role,
        `take ${after} addresses of the shared network ${nameOf(network)}, but only ${limit}: ${remedy}`,
      );
    // A task keeps its address until it has stopped, so an update may need twice as many.
    if (after >= before && heldBy(tx, role, network) > 2 * Math.max(limit, before))
      throw refusal(
        role,
        `take further addresses of the shared network ${nameOf(network)}: wait until its old tasks have stopped`,
      );
  }
}

function isOn({ annotations, endpoint, task }: ServiceSpec, network: Network): boolean {
  if (network.spec?.ingress) return allPorts(endpoint).some(isIngressPort);
  if (nameOf(network) === proxyName && skeinLabels.https.key in (annotations?.labels ?? {})) return true;
  return task?.networks.some(({ target }) => target === network.id) ?? false;
}

function tasksOf(tx: ReadTransaction, { mode, task }: ServiceSpec): number {
  if (mode.case === 'replicated') return Number(mode.value.replicas);
  if (mode.case === 'replicatedJob') return Number(mode.value.maxConcurrent || mode.value.totalCompletions);
  return tx.list('node').filter((node) => satisfiesPlacement(node, task)).length;
}

const heldBy = (tx: ReadTransaction, role: DeployRole, { id }: Network): number =>
  tx
    .list('task')
    .filter((task) => isAlive(task) && isOwn(role, task.serviceAnnotations?.labels))
    .filter(({ networks }) => networks.some(({ network }) => network?.id === id)).length;
