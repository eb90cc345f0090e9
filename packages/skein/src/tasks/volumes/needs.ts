/** Tells a prune whether a service needs a volume that no container mounts. Workers ask a manager. */
import * as z from 'zod';
import { isRetired, lastGeneration } from '../../base/containers/volume-identity.ts';
import type { Volume, Volumes } from '../../runtime/container/types.ts';
import { isPrunable } from '../../swarm/manager/index.ts';
import { slotLabel } from '../../swarm/spec/index.ts';
import { askManagers, type NeedsOptions } from '../ask-managers.ts';

const neededQuestion = 'volume-needed';
const neededShape = z.object({ volume: z.string(), slot: z.string(), replacedIn: z.number().optional() });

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
      return !swarm.control().store.view((tx) => isPrunable(tx, nodeId, neededShape.parse(request)));
    });
  }

  /** @throws SkeinError Unavailable if a task has used the volume, and no manager knows. */
  async isNeeded({ Name: volume, Labels: labels }: Volume, signal: AbortSignal): Promise<boolean> {
    const [identity, slot = ''] = [this.#volumes.identityOf(volume), labels?.[slotLabel]];
    if (!identity && slot === '') return false;
    return await askManagers(
      this.#options,
      neededQuestion,
      { volume, slot, ...(isRetired(identity) && { replacedIn: lastGeneration(identity) }) },
      'volumes',
      signal,
    );
  }
}
