/** Warnings for the command that creates or changes a service: where its tasks will not get the data that the user may expect. */
import { type Wait, wordsFor } from '../../../../base/containers/task-waits.ts';
import type { ServiceSpec } from '../../../../base/swarmkit/gen/specs_pb.js';
import type { ReadTransaction } from '../../../store/index.ts';
import { Kind, Role, slotName } from '../../data/claims.ts';
import type { Inventories } from '../../data/copies.ts';
import { dataOf, isMovable, type SlotSpec, serviceName } from '../../data/data.ts';
import { ownHome } from '../../data/homes.ts';
import { answersIn, DryRun } from '../../placement/dry-run.ts';
import { serviceOf, slotsOf } from '../../placement/planned.ts';

/** Further slots have little new to say. */
const maximumWarnings = 3;

/** The waits that are due to data. A `disagreement` is not among them: the scheduler's own question may still correct the store. */
const ofData: readonly Wait['kind'][] = [
  'data-node',
  'predecessor',
  'data-elsewhere',
  'volume-moving',
  'unclear-copy',
  'second-writer',
];

/** @returns the slots whose volumes depend on what the nodes have. */
export function openSlots(tx: ReadTransaction, spec: ServiceSpec): SlotSpec[] {
  const service = serviceOf(tx, spec);
  return (isMovable(service) ? slotsOf(service) : []).filter((slot) =>
    dataOf(tx, slot).some(
      ({ volume, kind, role }) => role !== Role.WRITER || (kind === Kind.LOCAL && !ownHome(tx, slot, volume)),
    ),
  );
}

export function placementWarnings(
  tx: ReadTransaction,
  spec: ServiceSpec,
  inventories: Inventories,
  now: number,
): string[] {
  const [service, slots] = [serviceOf(tx, spec), openSlots(tx, spec)];
  const dryRun = new DryRun(tx, now, { services: [service] });
  // A task does not have to wait for the room of its predecessor.
  dryRun.free(tx.tasksByService(service.id).filter((task) => slots.some(({ slot }) => slot === task.slot)));
  const answers = answersIn(inventories);
  const warnings = slots.flatMap((slot) => {
    const name = slotName({ service: serviceName(slot.service), slot: slot.slot });
    const choice = dryRun.schedule({ task: dryRun.taskOf(slot), answers });
    if ('load' in choice)
      return choice.remark?.kind === 'new-volume' ? `WARNING: ${name} ${wordsFor(choice.remark)}` : [];
    return 'wait' in choice && ofData.includes(choice.wait.kind)
      ? `WARNING: ${name} has to wait: ${wordsFor(choice.wait)}`
      : [];
  });
  return warnings.slice(0, maximumWarnings);
}
