import type { PortConfig } from '../../base/engine-api/index.ts';

/** Formats the port of a service or task as docker does: `*:8080->80/tcp`. */
export function portText(port: PortConfig, address = '*'): string {
  const published = port.PublishedPort ?? 0;
  const target = `${port.TargetPort ?? 0}/${port.Protocol || 'tcp'}`;
  return published === 0 ? target : `${address}:${published}->${target}`;
}
