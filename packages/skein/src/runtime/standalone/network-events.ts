/** The events `connect` and `disconnect` of networks that are not overlays. `net/overlay/` publishes those of overlays. */
import type { EventBus } from '../../base/index.ts';
import type { ContainerNetwork } from '../../net/sandbox/index.ts';
import type { NetworkRecord, StandaloneRecord } from './record.ts';

export interface NetworkEventParts {
  readonly events: EventBus;
  readonly network: Pick<ContainerNetwork, 'nodeNetworks'>;
  /** @returns the ID of the network `host` or `none`. */
  readonly predefinedId: (name: string) => string;
}

/** @param networks by default all of the container's. */
export type Announce = (
  action: 'connect' | 'disconnect',
  record: StandaloneRecord,
  networks?: readonly NetworkRecord[],
) => void;

export function announcer({ events, network, predefinedId }: NetworkEventParts): Announce {
  return (action, { containerId: container, mode: { kind }, networks: all }, networks = all) => {
    const concerned =
      kind === 'host' || kind === 'none'
        ? [{ id: predefinedId(kind), name: kind, driver: kind === 'host' ? 'host' : 'null' }]
        : networks.flatMap(({ networkId }) => network.nodeNetworks().filter(({ id }) => id === networkId));
    for (const { id, name, driver: type } of concerned)
      events.publish({ type: 'network', action, actor: { id, attributes: { container, name, type } }, scope: 'local' });
  };
}
