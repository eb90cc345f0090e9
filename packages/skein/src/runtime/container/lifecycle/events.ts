/** Docker's events about a container. */
import type { Context } from '../context.ts';
import type { ContainerRecord } from '../state.ts';

export function publishContainerEvent(
  { events }: Context,
  record: ContainerRecord,
  action: string,
  more: object,
): void {
  const { config, name, id } = record;
  const attributes = { ...config.Labels, image: config.Image, name, ...more };
  events.publish({ type: 'container', action, actor: { id, attributes }, scope: 'local' });
}

/** As moby daemon/volumes.go. */
export function publishVolumeEvents({ events }: Context, record: ContainerRecord, action: 'mount' | 'unmount'): void {
  for (const { Type, Name: id, Driver: driver = 'local', Destination, Propagation, RW } of record.mountPoints) {
    if (Type !== 'volume' || id === undefined) continue;
    const mount = { destination: Destination, propagation: Propagation, 'read/write': String(RW) };
    const attributes = { driver, container: record.id, ...(action === 'mount' && mount) };
    events.publish({ type: 'volume', action, actor: { id, attributes }, scope: 'local' });
  }
}
