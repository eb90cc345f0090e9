/** Fields of the requests that create and update services, secrets and configs. */
import { endpointOptions, mountFields } from './container.ts';
import { type Fields, harmless, rejected, supported, within } from './field.ts';

const plugins = 'Skein has only volume plugins, which `plugin install` adds to each node';
const windows = 'for Windows containers';
const onlyDiscrete = 'reserve a number of resources, as in Docker';
const noSelinux = 'labels have no effect in a dockerd without selinux-enabled either';

const privileges: Fields = {
  'CredentialSpec.Config': rejected('x', windows, '--credential-spec'),
  'CredentialSpec.File': rejected('x', windows, '--credential-spec'),
  'CredentialSpec.Registry': rejected('x', windows, '--credential-spec'),
  'SELinuxContext.Disable': supported(),
  'SELinuxContext.User': harmless(noSelinux),
  'SELinuxContext.Role': harmless(noSelinux),
  'SELinuxContext.Type': harmless(noSelinux),
  'SELinuxContext.Level': harmless(noSelinux),
  'Seccomp.Mode': supported(),
  'Seccomp.Profile': supported(),
  'AppArmor.Mode': supported(),
  NoNewPrivileges: supported(),
};

/** Secrets and configs as files in the container. */
const file: Fields = {
  'File.Name': supported(),
  'File.UID': supported(),
  'File.GID': supported(),
  'File.Mode': supported(),
};

const containerSpec: Fields = {
  Image: supported(),
  Labels: supported('--container-label'),
  Command: supported('--entrypoint'),
  Args: supported(),
  Hostname: supported('--hostname'),
  Env: supported('--env'),
  Dir: supported('--workdir'),
  User: supported('--user'),
  Groups: supported('--group'),
  ...within('Privileges.', privileges),
  TTY: supported('--tty'),
  OpenStdin: supported(),
  ReadOnly: supported('--read-only'),
  ...within('Mounts[].', mountFields),
  'Mounts[].Type': supported('--mount', '`bind`, `volume`, `tmpfs`; others are rejected'),
  'Mounts[].ImageOptions.Subpath': rejected('path', 'use a volume: Docker has no image mounts for services either'),
  StopSignal: supported('--stop-signal'),
  StopGracePeriod: supported('--stop-grace-period'),
  'HealthCheck.Test': supported('--health-cmd'),
  'HealthCheck.Interval': supported('--health-interval'),
  'HealthCheck.Timeout': supported('--health-timeout'),
  'HealthCheck.Retries': supported('--health-retries'),
  'HealthCheck.StartPeriod': supported('--health-start-period'),
  'HealthCheck.StartInterval': supported('--health-start-interval'),
  Hosts: supported('--host'),
  'DNSConfig.Nameservers': supported('--dns'),
  'DNSConfig.Search': supported('--dns-search'),
  'DNSConfig.Options': supported('--dns-option'),
  ...within('Secrets[].', file),
  'Secrets[].SecretID': supported('--secret'),
  'Secrets[].SecretName': supported('--secret'),
  OomScoreAdj: supported('--oom-score-adj'),
  ...within('Configs[].', file),
  'Configs[].Runtime': rejected({}, 'for credential specs of Windows containers'),
  'Configs[].ConfigID': supported('--config'),
  'Configs[].ConfigName': supported('--config'),
  Isolation: supported('--isolation', '`default` only; others are for Windows containers'),
  Init: supported('--init'),
  Sysctls: supported('--sysctl'),
  CapabilityAdd: supported('--cap-add'),
  CapabilityDrop: supported('--cap-drop'),
  'Ulimits[].Name': supported('--ulimit'),
  'Ulimits[].Soft': supported('--ulimit'),
  'Ulimits[].Hard': supported('--ulimit'),
};

const network: Fields = {
  Target: supported('--network'),
  Aliases: supported('--network'),
  DriverOpts: supported('--network', `driver options of endpoints: ${endpointOptions}`),
};

const taskTemplate: Fields = {
  'PluginSpec.Name': rejected('x', plugins),
  'PluginSpec.Remote': rejected('x', plugins),
  'PluginSpec.Disabled': rejected(true, plugins),
  'PluginSpec.PluginPrivilege[].Name': rejected('x', plugins),
  'PluginSpec.PluginPrivilege[].Description': rejected('x', plugins),
  'PluginSpec.PluginPrivilege[].Value': rejected(['x'], plugins),
  ...within('ContainerSpec.', containerSpec),
  'NetworkAttachmentSpec.ContainerID': rejected('x', 'only the daemon itself attaches containers this way'),
  'Resources.Limits.NanoCPUs': supported('--limit-cpu'),
  'Resources.Limits.MemoryBytes': supported('--limit-memory'),
  'Resources.Limits.Pids': supported('--limit-pids'),
  'Resources.Reservations.NanoCPUs': supported('--reserve-cpu'),
  'Resources.Reservations.MemoryBytes': supported('--reserve-memory'),
  'Resources.Reservations.GenericResources[].NamedResourceSpec.Kind': rejected('gpu', onlyDiscrete),
  'Resources.Reservations.GenericResources[].NamedResourceSpec.Value': rejected('UUID1', onlyDiscrete),
  'Resources.Reservations.GenericResources[].DiscreteResourceSpec.Kind': supported('--generic-resource'),
  'Resources.Reservations.GenericResources[].DiscreteResourceSpec.Value': supported('--generic-resource'),
  'RestartPolicy.Condition': supported('--restart-condition'),
  'RestartPolicy.Delay': supported('--restart-delay'),
  'RestartPolicy.MaxAttempts': supported('--restart-max-attempts'),
  'RestartPolicy.Window': supported('--restart-window'),
  'Placement.Constraints': supported('--constraint'),
  'Placement.Preferences[].Spread.SpreadDescriptor': supported('--placement-pref'),
  'Placement.MaxReplicas': supported('--replicas-max-per-node'),
  'Placement.Platforms[].Architecture': supported(),
  'Placement.Platforms[].OS': supported(),
  ForceUpdate: supported('--force'),
  Runtime: supported('', '`container` only'),
  ...within('Networks[].', network),
  'LogDriver.Name': supported('--log-driver'),
  'LogDriver.Options': supported('--log-opt', '`tag` has all fields except `.LogPath` and `.ExtraAttributes`'),
};

/** @param flag prefix of the flags of `docker service create`. */
const updateConfig = (flag: string): Fields => ({
  Parallelism: supported(`${flag}-parallelism`),
  Delay: supported(`${flag}-delay`),
  FailureAction: supported(`${flag}-failure-action`),
  Monitor: supported(`${flag}-monitor`),
  MaxFailureRatio: supported(`${flag}-max-failure-ratio`),
  Order: supported(`${flag}-order`),
});

export const serviceCreate: Fields = {
  Name: supported('--name'),
  Labels: supported('--label'),
  ...within('TaskTemplate.', taskTemplate),
  'Mode.Replicated.Replicas': supported('--replicas', 'at most 10,000'),
  'Mode.Global': supported('--mode'),
  'Mode.ReplicatedJob.MaxConcurrent': supported('--max-concurrent'),
  'Mode.ReplicatedJob.TotalCompletions': supported('--replicas'),
  'Mode.GlobalJob': supported('--mode'),
  ...within('UpdateConfig.', updateConfig('--update')),
  ...within('RollbackConfig.', updateConfig('--rollback')),
  ...within('Networks[].', network),
  'EndpointSpec.Mode': supported('--endpoint-mode'),
  'EndpointSpec.Ports[].Name': supported(),
  'EndpointSpec.Ports[].Protocol': supported('--publish'),
  'EndpointSpec.Ports[].TargetPort': supported('--publish'),
  'EndpointSpec.Ports[].PublishedPort': supported('--publish'),
  'EndpointSpec.Ports[].PublishMode': supported('--publish'),
};

const templating: Fields = {
  'Templating.Name': supported('--template-driver', '`golang` only'),
  'Templating.Options': rejected({ a: 'b' }, 'the golang driver has no options'),
};

export const configCreate: Fields = {
  Name: supported(),
  Labels: supported('--label'),
  Data: supported(),
  ...templating,
};

export const secretCreate: Fields = {
  ...configCreate,
  'Driver.Name': rejected('vault', plugins, '--driver'),
  'Driver.Options': rejected({ a: 'b' }, plugins),
};
