/** Applies flags with a single value to a spec, for `create` and `update`. */

import { CommandError } from '../../../base/command-error.ts';
import type { ContainerSpec, ServiceSpec, TaskSpec } from '../../../base/engine-api/index.ts';
import { capability, keyValues, splitWords } from '../../../base/input/words.ts';
import type { Flags } from '../../command/flags.ts';
import { givenFlags, withChanges } from '../../command/given.ts';
import { parseCredentialSpec } from './syntax.ts';

/** @returns the parts of a spec that most flags change; creates missing ones. */
export function partsOf(spec: ServiceSpec): { template: TaskSpec; container: ContainerSpec } {
  spec.TaskTemplate ??= {};
  spec.TaskTemplate.ContainerSpec ??= {};
  return { template: spec.TaskTemplate, container: spec.TaskTemplate.ContainerSpec };
}

/** Docker's client omits empty lists. */
export const unlessEmpty = <Item>(items: Item[]): Item[] | undefined => (items.length > 0 ? items : undefined);

/** Copies the given flags with a single value into a spec. */
export function applyScalars(spec: ServiceSpec, flags: Flags): void {
  const { template, container } = partsOf(spec);
  const { text, number, on, duration, bytes, decimal } = givenFlags(flags);
  const changes = withChanges(container, {
    Hostname: text('hostname'),
    Init: on('init'),
    Isolation: text('isolation'),
    OomScoreAdj: number('oom-score-adj'),
    ReadOnly: on('read-only'),
    StopGracePeriod: duration('stop-grace-period'),
    StopSignal: text('stop-signal'),
    TTY: on('tty'),
    User: text('user'),
    Dir: text('workdir'),
  });
  Object.assign(container, changes);
  if (flags.changed('entrypoint')) container.Command = splitWords(flags.text('entrypoint'));
  const { Limits, Reservations } = template.Resources ?? {};
  template.Resources = withChanges(template.Resources, {
    Limits: withChanges(Limits, {
      NanoCPUs: decimal('limit-cpu'),
      MemoryBytes: bytes('limit-memory'),
      Pids: number('limit-pids'),
    }),
    Reservations: withChanges(Reservations, { NanoCPUs: decimal('reserve-cpu'), MemoryBytes: bytes('reserve-memory') }),
  });
  template.Placement = withChanges(template.Placement, { MaxReplicas: number('replicas-max-per-node') });
  spec.EndpointSpec = withChanges(spec.EndpointSpec, { Mode: text('endpoint-mode') });
  applyRestart(template, flags);
  spec.UpdateConfig = rolloutOf(spec.UpdateConfig, flags, 'update');
  spec.RollbackConfig = rolloutOf(spec.RollbackConfig, flags, 'rollback');
  applyHealth(container, flags);
  applyLogging(template, flags);
  applyCapabilities(container, flags);
  if (flags.changed('credential-spec'))
    container.Privileges = {
      ...container.Privileges,
      CredentialSpec: parseCredentialSpec(flags.text('credential-spec')),
    };
}

const hasGroup = (flags: Flags, prefix: string) => flags.given().some((name) => name.startsWith(`${prefix}-`));

/** If a group of settings is new, its flags that were not given take their defaults. */
const groupFlags = (flags: Flags, isNew: boolean) =>
  givenFlags(flags, (name) => flags.changed(name) || (isNew && flags.text(name) !== ''));

function applyRestart(template: TaskSpec, flags: Flags): void {
  if (!hasGroup(flags, 'restart')) return;
  const { text, number, duration } = groupFlags(flags, !template.RestartPolicy);
  template.RestartPolicy = withChanges(template.RestartPolicy, {
    Condition: text('restart-condition'),
    Delay: duration('restart-delay'),
    MaxAttempts: number('restart-max-attempts'),
    Window: duration('restart-window'),
  });
}

function rolloutOf(current: ServiceSpec['UpdateConfig'], flags: Flags, prefix: string): ServiceSpec['UpdateConfig'] {
  if (!hasGroup(flags, prefix)) return current;
  const { text, number, duration } = groupFlags(flags, !current);
  const rollout = withChanges(current, {
    Parallelism: number(`${prefix}-parallelism`),
    Delay: duration(`${prefix}-delay`),
    FailureAction: text(`${prefix}-failure-action`),
    Monitor: duration(`${prefix}-monitor`),
    MaxFailureRatio: number(`${prefix}-max-failure-ratio`),
    Order: text(`${prefix}-order`),
  });
  return { ...rollout, Delay: rollout?.Delay || undefined };
}

function applyHealth(container: ContainerSpec, flags: Flags): void {
  const isGiven = hasGroup(flags, 'health');
  if (flags.on('no-healthcheck')) {
    if (isGiven) throw new CommandError('--no-healthcheck conflicts with --health-* options');
    container.Healthcheck = { Test: ['NONE'] };
  }
  if (!isGiven) return;
  const { number, duration } = givenFlags(flags);
  const health = { ...container.Healthcheck };
  // A disabled health check is enabled again. Without --health-cmd the image's command applies.
  if (JSON.stringify(health.Test) === '["NONE"]') delete health.Test;
  if (flags.changed('health-cmd'))
    health.Test = flags.text('health-cmd') ? ['CMD-SHELL', flags.text('health-cmd')] : [];
  container.Healthcheck = withChanges(health, {
    Interval: duration('health-interval'),
    Timeout: duration('health-timeout'),
    StartPeriod: duration('health-start-period'),
    StartInterval: duration('health-start-interval'),
    Retries: number('health-retries'),
  });
}

function applyLogging(template: TaskSpec, flags: Flags): void {
  if (!hasGroup(flags, 'log')) return;
  template.LogDriver = {
    Name: flags.changed('log-driver') ? flags.text('log-driver') : (template.LogDriver?.Name ?? ''),
    Options: keyValues(flags.list('log-opt')),
  };
}

function applyCapabilities(container: ContainerSpec, flags: Flags): void {
  if (!hasGroup(flags, 'cap')) return;
  const add = new Set(container.CapabilityAdd);
  const drop = new Set(container.CapabilityDrop);
  // Adding a dropped capability only removes it from the dropped ones, and vice versa.
  for (const name of flags.list('cap-add').map(capability)) if (!drop.delete(name)) add.add(name);
  for (const name of flags.list('cap-drop').map(capability)) if (!add.delete(name)) drop.add(name);
  container.CapabilityAdd = unlessEmpty([...add].sort());
  container.CapabilityDrop = unlessEmpty([...drop].sort());
}
