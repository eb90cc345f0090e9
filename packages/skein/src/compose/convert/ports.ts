/** Converts a service's ports. Docker's API has no field for their addresses, so those become labels. */

import { CommandError } from '../../base/command-error.ts';
import type { PortConfig } from '../../base/engine-api/index.ts';
import { keyForPort, skeinLabels } from '../../base/labels/index.ts';
import type { ComposeService } from '../read/schema.ts';
import type { Port } from '../read/short-syntax.ts';
import { present } from './scope.ts';

const anyIpv4 = '0.0.0.0';

/** A port with all addresses at which the file lists it. None means everywhere. */
interface MergedPort extends Port {
  readonly addresses: readonly string[];
}

function merged({ ports = [] }: ComposeService): MergedPort[] {
  const groups = Map.groupBy(ports, ({ protocol, target, mode, published }) =>
    [protocol, target, mode, published || 0].join(),
  );
  return [...groups.values()].flatMap((same) => {
    const addresses = [...new Set(same.flatMap(({ address }) => address ?? []))];
    const [first] = same;
    if (first === undefined) return [];
    const isEverywhere =
      same.some(({ address }) => address === undefined) || [anyIpv4, '::'].every((any) => addresses.includes(any));
    return { ...first, addresses: isEverywhere ? [] : addresses };
  });
}

export function portsOf(service: ComposeService): PortConfig[] {
  return merged(service)
    .sort((left, right) => (left.published ?? 0) - (right.published ?? 0))
    .map(({ protocol, target, mode, name, published }) =>
      present({ Name: name, Protocol: protocol, TargetPort: target, PublishedPort: published, PublishMode: mode }),
    );
}

const addressKey = (port: string | number): string => keyForPort(skeinLabels.publishAddress, port);

/** @returns the labels `skein.publish.PORT.address`. @throws CommandError if the file's own labels say something else. */
export function addressLabels(service: ComposeService): Record<string, string> {
  const labels: Record<string, string> = {};
  const own = service.deploy?.labels ?? {};
  for (const [number, ports] of Map.groupBy(
    merged(service),
    ({ published, target }) => published || `auto-${target}`,
  )) {
    const isAlike = new Set(ports.map(({ addresses }) => addresses.join())).size === 1;
    for (const { protocol = 'tcp', addresses } of ports.filter(({ addresses }) => addresses.length > 0)) {
      const [general, specific] = [addressKey(number), addressKey(`${number}/${protocol}`)];
      const [key, value] = [isAlike ? general : specific, addresses.join(',')];
      // A label chooses among all addresses, so it does not contradict them.
      if (value === anyIpv4 && (own[specific] ?? own[general]) !== undefined) continue;
      const other = [specific, general].find((each) => (own[each] ?? value) !== value);
      if (other !== undefined)
        throw new CommandError(
          `port ${number} has the address ${value}, but the label ${other} has ${own[other]}: remove one of them`,
        );
      if ((labels[key] ?? value) !== value)
        throw new CommandError(
          `port ${number} is listed for ${labels[key]} and for ${value} with different targets or modes: give each its own published port`,
        );
      labels[key] = value;
    }
  }
  return labels;
}
