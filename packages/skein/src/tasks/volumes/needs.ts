/** Tells a prune or `volume rm` whether a service needs a volume that no container mounts. Workers ask a manager. */
import * as z from 'zod';
import { originalName } from '../../base/containers/volume-identity.ts';
import type { Volume, Volumes } from '../../runtime/container/types.ts';
import { isPrunable } from '../../swarm/manager/index.ts';
import { slotLabel } from '../../swarm/spec/index.ts';
import { askManagers, type NeedsOptions } from '../ask-managers.ts';

const neededQuestion = 'volume-needed';
const neededShape = z.object({ volume: z.string(), slot: z.string(), isNamed: z.boolean().optional() });

export class VolumeNeeds {
  readonly #options: NeedsOptions;
  readonly #volumes: Pick<Volumes, 'identityOf'>;

  constructor(options: NeedsOptions, volumes: Pick<Volumes, 'identityOf'>) {
    this.#options = options;
    this.#volumes = volumes;
    // The answer names no service, so any node may ask.
    options.queries.answer(neededQuestion, async (request, { nodeId }, signal) => {
      const { swarm } = options;
      await swarm.managerGroup()?.current(signal);
      const { volume, slot, isNamed } = neededShape.parse(request);
      const { store, volumes: copies } = swarm.control();
      if (isNamed) return await copies.isNeeded(volume, nodeId, slot, signal);
      return !store.view((tx) => isPrunable(tx, nodeId, volume, slot));
    });
  }

  /** @param isNamed false for a prune. @throws SkeinError Unavailable if a task has used the volume, and no manager knows. */
  async isNeeded({ Name: volume, Labels: labels }: Volume, signal: AbortSignal, isNamed = false): Promise<boolean> {
    const slot = labels?.[slotLabel] ?? '';
    const isAside = originalName(volume) !== volume;
    if (slot === '' && !isAside && !this.#volumes.identityOf(volume)) return false;
    return await askManagers(this.#options, neededQuestion, { volume, slot, isNamed }, 'volumes', signal);
  }
}
