import type { Service, ServiceSpec } from '../../base/engine-api/index.ts';
import { skeinLabels } from '../../base/labels/index.ts';

const { key } = skeinLabels.peerAddress;

/**
 * Under Compose, a service's connections come from the address of its name, and applications trust their proxy that way.
 * A service that exists without the label stays so, because others may trust the addresses of `tasks.NAME`.
 */
export function showVirtualIp(spec: ServiceSpec, existing: Service | undefined): void {
  if (existing && existing.Spec?.Labels?.[key] !== 'virtual-ip') return;
  spec.Labels = { [key]: 'virtual-ip', ...spec.Labels };
}
