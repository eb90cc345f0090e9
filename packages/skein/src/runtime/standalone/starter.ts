/** Starts standalone containers in their networks. */
import { errorText, SkeinError } from '../../base/index.ts';
import type { ContainerNetwork } from '../../net/sandbox/index.ts';
import type { ContainerRuntime } from '../container/types.ts';
import type { Announce } from './network-events.ts';
import type { Networking } from './networking.ts';
import type { StandaloneRecord } from './record.ts';

interface StarterParts {
  readonly runtime: ContainerRuntime;
  readonly network: Pick<ContainerNetwork, 'publish' | 'namesSettled'>;
  readonly networking: Networking;
  readonly announce: Announce;
  readonly forget: (record: StandaloneRecord) => void;
}

export class Starter {
  readonly #parts: StarterParts;

  constructor(parts: StarterParts) {
    this.#parts = parts;
  }

  /** Cleans up if the start fails. @throws SkeinError NotModified if the container is already running. */
  async start(record: StandaloneRecord): Promise<void> {
    const { runtime, network, networking, announce } = this.#parts;
    const id = record.containerId;
    const container = await runtime.inspect(id);
    if (container.State.Paused) {
      throw new SkeinError('Conflict', 'cannot start a paused container, try unpause instead');
    }
    if (container.State.Running) throw new SkeinError('NotModified', `Container ${id} is already running`);
    let isConnected = false;
    try {
      await runtime.setNetwork(id, await networking.up(record, container));
      isConnected = true;
      announce('connect', record);
      await runtime.start(id);
    } catch (error) {
      const { AutoRemove } = container.given.hostConfig;
      try {
        await networking.down(record);
        if (isConnected) announce('disconnect', record);
        else await runtime.startFailed(id, errorText(error));
      } finally {
        // As in dockerd: a client that waits for the removal of such a container would wait forever.
        if (AutoRemove) await runtime.remove(id, { force: true, volumes: true });
      }
      if (AutoRemove) this.#parts.forget(record);
      throw error;
    }
    network.publish(id);
    await network.namesSettled();
  }

  /** Updates the network of a running container after a change of its networks or its name. */
  async updateNetwork(record: StandaloneRecord): Promise<void> {
    const { runtime, network, networking } = this.#parts;
    const id = record.containerId;
    await runtime.setNetwork(id, await networking.up(record, await runtime.inspect(id)));
    network.publish(id);
    await network.namesSettled();
  }
}
