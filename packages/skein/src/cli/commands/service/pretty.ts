import type {
  ContainerSpec,
  Driver,
  Healthcheck,
  Int64,
  Mount,
  PortConfig,
  Resources,
  Service,
  ServiceMode,
  TaskSpec,
  UpdateConfig,
} from '../../../base/engine-api/index.ts';
import { goDuration } from '../../../base/time/duration.ts';
import { ago, bytesSize } from '../../output/index.ts';
import { imageWithoutDigest } from '../tasks.ts';

const nanosPerCpu = 1e9;

/** Formats `service inspect --pretty`. @param networks names of networks by ID. */
export function prettyService(service: Service, networks: ReadonlyMap<string, string>): string {
  const spec = service.Spec ?? {};
  const template = spec.TaskTemplate ?? {};
  return `${[
    '',
    `ID:\t\t${service.ID ?? ''}`,
    `Name:\t\t${spec.Name ?? ''}`,
    ...labelLines(spec.Labels ?? {}),
    ...modeLines(spec.Mode ?? {}),
    ...(service.ScheduleStatus ? scheduleLines(service) : updateStatusLines(service)),
    ...placementLines(template),
    ...rolloutLines('Update', spec.UpdateConfig),
    ...rolloutLines('Rollback', spec.RollbackConfig),
    ...containerLines(template.ContainerSpec ?? {}),
    ...logLines(template.LogDriver ?? {}),
    'Resources:',
    ...resourceLines('Reservations', template.Resources?.Reservations ?? {}),
    ...resourceLines('Limits', template.Resources?.Limits ?? {}),
    ...networkLines(template, networks),
    `Endpoint Mode:\t${service.Endpoint?.Spec?.Mode || (spec.EndpointSpec?.Mode ?? '')}`,
    ...portLines(service.Endpoint?.Ports ?? []),
    ...healthLines(template.ContainerSpec?.Healthcheck ?? {}),
  ].join('\n')}\n\n`;
}

function labelLines(labels: Readonly<Record<string, string>>): string[] {
  const lines = Object.entries(labels).map(([key, value]) => ` ${key}${value && `=${value}`}`);
  return lines.length > 0 ? ['Labels:', ...lines] : [];
}

function modeLines(mode: ServiceMode): string[] {
  if (mode.Global) return ['Service Mode:\tGlobal'];
  if (mode.GlobalJob) return ['Service Mode:\tGlobalJob'];
  if (mode.ReplicatedJob) {
    const { MaxConcurrent, TotalCompletions } = mode.ReplicatedJob;
    return [
      'Service Mode:\tReplicatedJob',
      ` Max Concurrent:\t${MaxConcurrent ?? 0}`,
      ` Total Completions:\t${TotalCompletions ?? 0}`,
    ];
  }
  return ['Service Mode:\tReplicated', ` Replicas:\t${mode.Replicated?.Replicas ?? 0}`];
}

function scheduleLines({ ScheduleStatus: status, JobStatus }: Service): string[] {
  const state = status?.LastRunState;
  return [
    `Schedule:\t${status?.Expression} (${status?.TimeZone})`,
    ` Last Run:\t${state === 'none' ? 'none' : `${state}, began ${ago(JobStatus?.LastExecution)}`}`,
    ...(status?.Error ? [` Last Error:\t${status.Error}`] : []),
    ` Next Run:\t${status?.NextRun}`,
  ];
}

function updateStatusLines({ UpdateStatus: status }: Service): string[] {
  if (!status?.State) return [];
  const when = (name: string, time?: string | null) => (time ? [` ${name}:\t${ago(time)}`] : []);
  const completed = status.State === 'completed' ? when('Completed', status.CompletedAt) : [];
  return [
    'UpdateStatus:',
    ` State:\t\t${status.State}`,
    ...when('Started', status.StartedAt),
    ...completed,
    ` Message:\t\t${status.Message ?? ''}`,
  ];
}

function placementLines(template: TaskSpec): string[] {
  const placement = template.Placement ?? {};
  const constraints = placement.Constraints ?? [];
  const preferences = (placement.Preferences ?? []).map((item) => `spread=${item.Spread?.SpreadDescriptor ?? ''}`);
  const most = Number(placement.MaxReplicas ?? 0);
  return [
    'Placement:',
    ...(constraints.length > 0 ? [` Constraints:\t[${constraints.join(' ')}]`] : []),
    ...(preferences.length > 0 ? [` Preferences:   [${preferences.join(' ')}]`] : []),
    ...(most > 0 ? [` Max Replicas Per Node:   ${most}`] : []),
  ];
}

function rolloutLines(name: 'Update' | 'Rollback', config?: UpdateConfig | null): string[] {
  if (!config || Object.keys(config).length === 0) return [];
  const delay = Number(config.Delay ?? 0);
  return [
    `${name}Config:`,
    ` Parallelism:\t${config.Parallelism ?? 0}`,
    ...(delay > 0 ? [` Delay:\t\t${goDuration(delay)}`] : []),
    ` On failure:\t${config.FailureAction ?? ''}`,
    ...((config.Monitor ?? 0) > 0 ? [` Monitoring Period: ${goDuration(Number(config.Monitor))}`] : []),
    ` Max failure ratio: ${config.MaxFailureRatio ?? 0}`,
    ...(config.Order ? [` ${`${name} order:`.padEnd(19)}${config.Order}`] : []),
  ];
}

function containerLines(container: ContainerSpec): string[] {
  const line = (head: string, words?: string[] | null) => (words?.length ? [`${head}${words.join(' ')} `] : []);
  const heads = (head: string, text?: string | null) => (text ? [`${head}${text}`] : []);
  const pairs = (head: string, entries: readonly string[]) => (entries.length > 0 ? [head, ...entries] : []);
  const capabilities = [
    ...heads(' Add: ', container.CapabilityAdd?.join(', ')),
    ...heads(' Drop: ', container.CapabilityDrop?.join(', ')),
  ];
  const ulimits = (container.Ulimits ?? []).map(
    ({ Name, Soft, Hard }) => ` ${Name ?? ''}: ${Soft ?? 0}${Soft === Hard ? '' : `:${Hard ?? 0}`}`,
  );
  return [
    'ContainerSpec:',
    ` Image:\t\t${imageWithoutDigest(container.Image ?? '')}`,
    ...line(' Args:\t\t', container.Args),
    ...line(' Env:\t\t', container.Env),
    ...heads(' Dir:\t\t', container.Dir),
    ...(container.Init === undefined || container.Init === null ? [] : [` Init:\t\t${container.Init}`]),
    ...heads(' User: ', container.User),
    ...pairs('Capabilities:', capabilities),
    ...pairs(
      'SysCtls:',
      Object.entries(container.Sysctls ?? {}).map(([key, value]) => ` ${key}: ${value}`),
    ),
    ...pairs('Ulimits:', ulimits),
    ...pairs('Mounts:', (container.Mounts ?? []).flatMap(mountLines)),
    ...pairs(
      'Configs:',
      (container.Configs ?? []).flatMap(({ File, ConfigName }) => fileLines(File?.Name, ConfigName)),
    ),
    ...pairs(
      'Secrets:',
      (container.Secrets ?? []).flatMap(({ File, SecretName }) => fileLines(File?.Name, SecretName)),
    ),
  ];
}

function mountLines(mount: Mount): string[] {
  return [
    ` Target:\t${mount.Target ?? ''}`,
    `  Source:\t${mount.Source ?? ''}`,
    `  ReadOnly:\t${mount.ReadOnly === true}`,
    `  Type:\t\t${mount.Type ?? ''}`,
  ];
}

function fileLines(target?: string | null, source?: string | null): string[] {
  return [` Target:\t${target ?? ''}`, `  Source:\t${source ?? ''}`];
}

function logLines(driver: Driver): string[] {
  if (!driver.Name) return [];
  const options = Object.entries(driver.Options ?? {}).map(([key, value]) => `  ${`${key}:`.padEnd(9)}${value}`);
  return ['Log Driver:', ` Name:\t\t${driver.Name}`, ...(options.length > 0 ? [' LogOpts:', ...options, ''] : [])];
}

function resourceLines(name: string, resources: Resources & { Pids?: Int64 | null }): string[] {
  const cpus = Number(resources.NanoCPUs ?? 0);
  const memory = Number(resources.MemoryBytes ?? 0);
  const processes = Number(resources.Pids ?? 0);
  if (cpus === 0 && memory === 0 && processes === 0) return [];
  return [
    ` ${name}:`,
    ...(cpus > 0 ? [`  CPU:\t\t${cpus / nanosPerCpu}`] : []),
    ...(memory > 0 ? [`  Memory:\t${bytesSize(memory)}`] : []),
    ...(processes > 0 ? [`  PIDs:\t\t${processes}`] : []),
  ];
}

function networkLines(template: TaskSpec, networks: ReadonlyMap<string, string>): string[] {
  const names = (template.Networks ?? []).map((item) => {
    const target = item.Target ?? '';
    return networks.get(target) ?? target;
  });
  return names.length > 0 ? [`Networks: ${names.join(' ')} `] : [];
}

function portLines(ports: readonly PortConfig[]): string[] {
  if (ports.length === 0) return [];
  const lines = ports.flatMap((port) => [
    ` PublishedPort = ${port.PublishedPort ?? 0}`,
    `  Protocol = ${port.Protocol ?? ''}`,
    `  TargetPort = ${port.TargetPort ?? 0}`,
    `  PublishMode = ${port.PublishMode ?? ''}`,
  ]);
  return ['Ports:', ...lines.slice(0, -1), `${lines.at(-1)} `];
}

function healthLines(health: Healthcheck): string[] {
  if (Object.keys(health).length === 0) return [];
  const tests = health.Test ?? [];
  return [
    ' Healthcheck:',
    `  Interval = ${goDuration(Number(health.Interval ?? 0))}`,
    `  Retries = ${health.Retries ?? 0}`,
    `  StartPeriod =\t${goDuration(Number(health.StartPeriod ?? 0))}`,
    `  Timeout =\t${goDuration(Number(health.Timeout ?? 0))}`,
    ...(tests.length > 0
      ? ['  Tests:', ...tests.slice(0, -1).map((test) => `\t Test = ${test}`), `\t Test = ${tests.at(-1)} `]
      : []),
  ];
}
