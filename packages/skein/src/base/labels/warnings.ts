/** Warns of labels that look like Skein's, but have no effect. Docker accepts them, so Skein cannot refuse them. */
import type { ServiceSpec } from '../engine-api/index.ts';
import { printable } from '../text/printable.ts';
import { belongsOn, findLabel } from './lookup.ts';
import { nearestKey } from './nearest.ts';
import { quoted } from './problems.ts';
import type { Holder, Labels } from './types.ts';

const prefix = 'skein.';
const likePrefix = /^sk(?:ei|ie)n[._-]/i;
/** For each object. The search for a match takes time. */
const maxWarnings = 20;

const places: Readonly<Record<Holder, string>> = {
  service: 'a service (--label, or deploy.labels in a stack file)',
  container: "a service's containers (--container-label, or labels in a stack file)",
  standalone: 'a standalone container',
  network: 'a network',
  volume: 'a volume',
  node: 'a node',
  secret: 'a secret',
  config: 'a config',
  containerd: 'an object in containerd',
};

/** @param name of the object, or of the service for `container`. It may be empty. */
export function labelWarnings(holder: Holder, name: string, labels: Labels | null | undefined): string[] {
  const noun = holder === 'container' ? 'the containers of service' : holder === 'standalone' ? 'container' : holder;
  const owner = name === '' ? `the ${noun}` : `${noun} ${printable(name)}`;
  const idle = Object.keys(labels ?? {}).filter((key) => likePrefix.test(key) && !belongsOn(holder, key));
  return idle.slice(0, maxWarnings).flatMap((key) => {
    const known = findLabel(key);
    if (known) {
      const remedy = known.setBy ? 'only Skein sets it, so remove it' : `set it on ${places[known.on[0]]}`;
      return `label ${quoted(key)} has no effect on ${owner}: ${remedy}`;
    }
    const meant = findLabel(nearestKey(holder, key) ?? '');
    // A key such as `skein-team` is the user's own.
    if (!meant && !key.toLowerCase().startsWith(prefix)) return [];
    const remedy = !meant || meant.on.includes(holder) ? 'correct it' : `set that on ${places[meant.on[0]]}`;
    const suggestion = meant ? ` (did you mean "${meant.key}"?)` : '';
    return `unknown label ${quoted(key)} on ${owner}${suggestion}: ${remedy}, or remove it`;
  });
}

/** @returns the warnings as lines to print. */
export const warningLines = (holder: Holder, name: string, labels: Labels | null | undefined): string[] =>
  labelWarnings(holder, name, labels).map((warning) => `WARNING: ${warning}`);

/** @returns lines to print for a service, its containers and the volumes that it creates. */
export function serviceWarningLines({ Name, Labels, TaskTemplate }: ServiceSpec): string[] {
  const container = TaskTemplate?.ContainerSpec;
  const lines = [
    ...warningLines('service', Name ?? '', Labels),
    ...warningLines('container', Name ?? '', container?.Labels),
    ...(container?.Mounts ?? []).flatMap((mount) =>
      warningLines('volume', mount.Source ?? '', mount.VolumeOptions?.Labels),
    ),
  ];
  return [...new Set(lines)];
}
