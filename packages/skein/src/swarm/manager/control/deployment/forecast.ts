/** Warnings for the command that creates or changes a service: where its tasks will not get the data that the user may expect. */
import type { ServiceSpec } from '../../../../base/swarmkit/gen/specs_pb.js';
import type { ReadTransaction } from '../../../store/index.ts';
import { Kind, Role, slotName } from '../../data/claims.ts';
import type { Inventories } from '../../data/copies.ts';
import { dataOf, isMovable, type SlotSpec, serviceName } from '../../data/data.ts';
import { ownHome } from '../../data/homes.ts';
import { newVolume } from '../../model/tasks.ts';
import { serviceOf, slotsOf } from '../../placement/planned.ts';
import { Simulation } from '../../placement/simulation.ts';

/** Further slots have little new to say. */
const maximumWarnings = 3;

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
  const simulation = new Simulation(tx, now, { services: [service] });
  // A task does not have to wait for the room of its predecessor.
  simulation.remove(tx.tasksByService(service.id).filter((task) => slots.some(({ slot }) => slot === task.slot)));
  const ask = (nodeId: string) => {
    const inventory = inventories.get(nodeId);
    return inventory ? { inventory } : { error: 'it does not answer' };
  };
  const warnings = slots.flatMap((slot) => {
    const name = slotName({ service: serviceName(slot.service), slot: slot.slot });
    const choice = simulation.place(slot, { ask, hasHeardAll: () => true });
    if (!choice || 'isAsking' in choice) return [];
    if ('load' in choice) return choice.remark.startsWith(newVolume) ? `WARNING: ${name} ${choice.remark}` : [];
    // The scheduler's own question may still correct the store.
    return /^(volume|path) /.test(choice.reason) && !choice.isDisagreement
      ? `WARNING: ${name} has to wait: ${choice.reason}`
      : [];
  });
  return warnings.slice(0, maximumWarnings);
}
