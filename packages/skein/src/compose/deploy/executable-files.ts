/** Compose mounts the file of a secret or config itself, so a script stays executable. */
import { statSync } from 'node:fs';
import type { ContainerSpec, Service, ServiceSpec } from '../../base/engine-api/index.ts';
import type { Stack } from '../read/load.ts';

const executableMode = 0o555;
const ownerMayExecute = 0o100;
const kinds = [
  ['secrets', 'Secrets'],
  ['configs', 'Configs'],
] as const;

const fileAt = (container: ContainerSpec | null | undefined, field: 'Secrets' | 'Configs', name: string) =>
  container?.[field]?.find(({ File }) => File?.Name === name)?.File;

/** Changes `spec`. A file that the service has already keeps its mode, because another mode would restart the tasks. */
export function keepExecutable(stack: Stack, key: string, spec: ServiceSpec, existing: Service | undefined): void {
  for (const [kind, field] of kinds)
    for (const { source, target, mode } of stack.services[key]?.[kind] ?? []) {
      const path = stack[kind][source]?.file;
      const file = fileAt(spec.TaskTemplate?.ContainerSpec, field, target || source);
      if (mode !== undefined || path === undefined || !file) continue;
      const before = fileAt(existing?.Spec?.TaskTemplate?.ContainerSpec, field, target || source);
      if (before ? before.Mode === executableMode : isExecutable(path)) file.Mode = executableMode;
    }
}

const isExecutable = (path: string): boolean =>
  ((statSync(path, { throwIfNoEntry: false })?.mode ?? 0) & ownerMayExecute) !== 0;
