import type { Duration } from '@bufbuild/protobuf/wkt';
import { durationMs } from '@bufbuild/protobuf/wkt';
import { errorText, hostAccessOf, parseUserId, RpcError, requirePrintable, rpcInvalid } from '../../../base/index.ts';
import {
  type ContainerSpec,
  ContainerSpec_Isolation,
  type EndpointSpec,
  EndpointSpec_ResolutionMode,
  type ServiceSpec,
  type TaskSpec,
} from '../../../base/swarmkit/gen/specs_pb.js';
import type {
  FileTarget,
  HealthConfig,
  ResourceRequirements,
  Resources,
  RestartPolicy,
  UpdateConfig,
} from '../../../base/swarmkit/gen/types_pb.js';
import { allPorts, parseConstraints } from '../../spec/index.ts';
import { checkContainerTemplates } from '../../template/index.ts';
import { isIngressPort } from '../addresses/index.ts';
import { checkFailover } from '../data/failover.ts';
import { isImageReference } from './image.ts';
import { checkName } from './names.ts';

/** swarmkit manager/controlapi/service.go */
const minNanoCpus = 1_000_000n;
const minMemoryBytes = 4n * 1024n * 1024n;
const nanosPerCpu = 1e9;
const minHealthDurationMs = 1;
const maxPort = 65_535;
const maxReplicas = 2n ** 63n - 1n;
/**
 * Tasks that a service may create at once. Each takes about 20 KB in the manager, and a mistyped number must not
 * exhaust it.
 */
const maxTasksAtOnce = 10_000n;
const updateOfJob = 'Jobs may not have an update config';

/** Checks a service spec without looking at other objects. @throws RpcError InvalidArgument, Unimplemented */
export function checkServiceSpec(spec: ServiceSpec): void {
  checkName(spec.annotations);
  checkFailover(spec);
  checkTaskSpec(spec.task);
  checkText(spec);
  checkMode(spec);
  checkUpdateConfig(spec.update);
  checkUpdateConfig(spec.rollback);
  if (spec.endpoint) checkEndpoint(spec.endpoint);
}

function checkMode({ mode, update }: ServiceSpec): void {
  switch (mode.case) {
    case 'replicated':
      if (mode.value.replicas > maxReplicas) throw rpcInvalid('Number of replicas must be non-negative');
      checkTasksAtOnce('replicas', mode.value.replicas);
      return;
    case 'global':
      return;
    case 'replicatedJob':
      if (mode.value.maxConcurrent > maxReplicas) throw rpcInvalid('Maximum concurrent jobs must not be negative');
      if (mode.value.totalCompletions > maxReplicas) throw rpcInvalid('Total completed jobs must not be negative');
      checkTasksAtOnce('concurrent jobs', mode.value.maxConcurrent);
      if (update) throw rpcInvalid(updateOfJob);
      return;
    case 'globalJob':
      if (update) throw rpcInvalid(updateOfJob);
      return;
    default:
      throw rpcInvalid('Unrecognized service mode');
  }
}

function checkTasksAtOnce(what: string, count: bigint): void {
  if (count > maxTasksAtOnce)
    throw rpcInvalid(`a service cannot start ${count} ${what} at once: the limit is ${maxTasksAtOnce}`);
}

function checkTaskSpec(spec: TaskSpec | undefined): void {
  checkResources(spec?.resources);
  checkRestart(spec?.restart);
  parseConstraints(spec?.placement?.constraints ?? []);
  switch (spec?.runtime.case) {
    case 'container':
      checkReferences(spec.runtime.value);
      checkContainer(spec.runtime.value);
      return;
    case undefined:
      throw rpcInvalid('TaskSpec: missing runtime');
    default:
      throw new RpcError('Unimplemented', 'RuntimeSpec: unimplemented runtime in service spec');
  }
}

/** Checks templates, and the names that go into the tasks' /etc files and DNS records. */
function checkText(spec: ServiceSpec): void {
  if (spec.task?.runtime.case !== 'container') return;
  const { hosts, dnsConfig } = spec.task.runtime.value;
  const { nameservers = [], search = [], options = [] } = dnsConfig ?? {};
  try {
    checkContainerTemplates(spec.task.runtime.value, spec);
    requirePrintable(
      'extra host',
      hosts.map((line) => line.trim().replaceAll('\t', ' ')),
    );
    requirePrintable('DNS setting', [...nameservers, ...search, ...options]);
    requirePrintable(
      'network alias',
      spec.task.networks.flatMap(({ aliases }) => aliases),
    );
  } catch (error) {
    throw rpcInvalid(errorText(error), error);
  }
}

function checkResources(requirements: ResourceRequirements | undefined): void {
  for (const resources of [requirements?.limits, requirements?.reservations]) if (resources) checkAmounts(resources);
}

function checkAmounts({ nanoCpus, memoryBytes }: Resources): void {
  if (nanoCpus !== 0n && nanoCpus < minNanoCpus)
    throw rpcInvalid(
      `invalid cpu value ${Number(nanoCpus) / nanosPerCpu}: Must be at least ${Number(minNanoCpus) / nanosPerCpu}`,
    );
  if (memoryBytes !== 0n && memoryBytes < minMemoryBytes)
    throw rpcInvalid(`invalid memory value ${memoryBytes}: Must be at least 4MiB`);
}

function isNegative(duration: Duration | undefined): boolean {
  return duration !== undefined && durationMs(duration) < 0;
}

function checkRestart(policy: RestartPolicy | undefined): void {
  if (isNegative(policy?.delay)) throw rpcInvalid('TaskSpec: restart-delay cannot be negative');
  if (isNegative(policy?.window)) throw rpcInvalid('TaskSpec: restart-window cannot be negative');
}

function checkUpdateConfig(config: UpdateConfig | undefined): void {
  if (!config) return;
  if (isNegative(config.delay)) throw rpcInvalid('TaskSpec: update-delay cannot be negative');
  if (isNegative(config.monitor)) throw rpcInvalid('TaskSpec: update-monitor cannot be negative');
  if (config.maxFailureRatio < 0 || config.maxFailureRatio > 1)
    throw rpcInvalid('TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1');
}

function checkContainer(container: ContainerSpec): void {
  if (container.image === '') throw rpcInvalid('ContainerSpec: image reference must be provided');
  if (!isImageReference(container.image))
    throw rpcInvalid(`ContainerSpec: ${JSON.stringify(container.image)} is not a valid repository/tag`);
  const targets = new Set<string>();
  for (const { target } of container.mounts) {
    if (targets.has(target)) throw rpcInvalid(`ContainerSpec: duplicate mount point: ${target}`);
    targets.add(target);
  }
  // Differs from dockerd, which accepts these. Its agents then reject the tasks or ignore the option.
  if (container.isolation !== ContainerSpec_Isolation.DEFAULT)
    throw rpcInvalid('ContainerSpec: isolation is for Windows containers: use default');
  if (container.privileges?.credentialSpec)
    throw rpcInvalid('ContainerSpec: credential specs are for Windows containers: create the service without one');
  hostAccessOf(container.labels);
  if (container.healthcheck) checkHealth(container.healthcheck);
}

function checkHealth(health: HealthConfig): void {
  const durations = {
    Interval: health.interval,
    Timeout: health.timeout,
    StartPeriod: health.startPeriod,
    StartInterval: health.startInterval,
  };
  for (const [name, duration] of Object.entries(durations)) {
    const ms = duration ? durationMs(duration) : 0;
    if (duration && (duration.seconds !== 0n || duration.nanos !== 0) && ms < minHealthDurationMs)
      throw rpcInvalid(`ContainerSpec: ${name} in HealthConfig cannot be less than 1ms`);
  }
  if (health.retries < 0) throw rpcInvalid('ContainerSpec: Retries in HealthConfig cannot be negative');
}

/** Checks that references have ID, name and target, and that no two share a target. */
function checkReferences({ secrets, configs }: ContainerSpec): void {
  const secretTargets = new Map<string, string>();
  for (const { secretId, secretName, file } of secrets) {
    if (secretId === '' || secretName === '') throw rpcInvalid('malformed secret reference');
    if (!file) throw rpcInvalid('malformed secret reference, no target provided');
    checkFile('secret', secretTargets, secretName, file);
  }
  const configTargets = new Map<string, string>();
  for (const { configId, configName, target } of configs) {
    if (configId === '' || configName === '') throw rpcInvalid('malformed config reference');
    if (target.case === undefined) throw rpcInvalid('malformed config reference, no target provided');
    if (target.case === 'file') checkFile('config', configTargets, configName, target.value);
  }
}

function checkFile(
  kind: 'secret' | 'config',
  targets: Map<string, string>,
  name: string,
  { name: target, uid, gid }: FileTarget,
): void {
  if (target === '') throw rpcInvalid(`malformed file ${kind} reference, invalid target file name provided`);
  const other = targets.get(target);
  if (other !== undefined)
    throw rpcInvalid(`${kind} references '${other}' and '${name}' have a conflicting target: '${target}'`);
  targets.set(target, name);
  // Differs from dockerd, which accepts user names. Its agents then reject the tasks.
  parseUserId(uid, `${kind} ${name}: uid`);
  parseUserId(gid, `${kind} ${name}: gid`);
}

function checkEndpoint(endpoint: EndpointSpec): void {
  const published = new Set<string>();
  for (const port of allPorts(endpoint)) {
    if (endpoint.mode === EndpointSpec_ResolutionMode.DNSRR && isIngressPort(port))
      throw rpcInvalid("EndpointSpec: port published with ingress mode can't be used with dnsrr mode");
    // Differs from dockerd, which accepts any number for a service that can never work.
    if (port.targetPort < 1 || port.targetPort > maxPort)
      throw rpcInvalid(`EndpointSpec: target port ${port.targetPort} is not a port: use 1 to ${maxPort}`);
    if (port.publishedPort > maxPort)
      throw rpcInvalid(
        `EndpointSpec: published port ${port.publishedPort} is not a port: use 1 to ${maxPort}, or 0 for any`,
      );
    if (port.publishedPort === 0) continue;
    const key = `${port.protocol}/${port.publishedPort}`;
    if (published.has(key)) throw rpcInvalid('EndpointSpec: duplicate published ports provided');
    published.add(key);
  }
}
