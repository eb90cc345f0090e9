import { asNumber, asText, type JsonObject } from '../../base/json.ts';

/** Formats the port of a service or task as docker does: `*:8080->80/tcp`. */
export function portText(port: JsonObject, address = '*'): string {
  const published = asNumber(port.PublishedPort);
  const target = `${asNumber(port.TargetPort)}/${asText(port.Protocol) || 'tcp'}`;
  return published === 0 ? target : `${address}:${published}->${target}`;
}
