/** Runs Skein's validation over the objects of a Docker swarm. */
import { checkLogConfig } from '../container/index.ts';
import type { Cluster, Network, Service } from '../swarm/gen/objects_pb.js';
import {
  RestartPolicy_RestartCondition as Condition,
  type Mount,
  Mount_Type,
  TaskState,
  UpdateStatus_UpdateState as UpdateState,
} from '../swarm/gen/types_pb.js';
import { predefinedLabel } from '../swarm/manager/allocator/index.ts';
import { checkNetworkSettings, checkServiceSpec } from '../swarm/manager/index.ts';
import { difference, type Finding, refusal, refusalsOf } from './findings.ts';
import { otherManagers } from './order.ts';
import type { SwarmObjects, SwarmState } from './swarm/index.ts';

export function checkSwarm(objects: SwarmObjects): Finding[] {
  const { clusters, services, networks, secrets, tasks } = objects;
  const running = new Set(tasks.filter(({ status }) => status?.state === TaskState.RUNNING).map((t) => t.serviceId));
  return [
    ...clusters.flatMap(checkCluster),
    ...networks.flatMap(checkNetwork),
    ...services.flatMap(checkService),
    ...secrets
      .filter(({ spec }) => spec?.driver?.name)
      .map(({ spec }) =>
        refusal(`secret ${spec?.annotations?.name}: Skein has no secret drivers: replace it with an ordinary secret`),
      ),
    ...services
      .filter((service) => running.has(service.id) && runsOnce(service))
      .map(({ spec }) =>
        difference(`service ${spec?.annotations?.name} runs only once, but a task that is interrupted starts again`),
      ),
  ];
}

/** @returns what keeps this node from changing its engine now, in either direction. */
export function checkChange(state: SwarmState): Finding[] {
  const others = otherManagers(state);
  return [
    ...(others === undefined ? [] : [refusal(others)]),
    ...state.unsupported.map(refusal),
    ...(state.objects ? checkUpdates(state.objects) : []),
  ];
}

/** The progress of an update is partly in the leader's memory. */
export function checkUpdates({ clusters, services }: SwarmObjects): Finding[] {
  const updating = services.filter(({ updateStatus }) =>
    [UpdateState.UPDATING, UpdateState.ROLLBACK_STARTED].includes(updateStatus?.state ?? UpdateState.UNKNOWN),
  );
  return [
    ...updating.map(({ spec }) =>
      refusal(`service ${spec?.annotations?.name} is being updated: wait for the end, or roll it back`),
    ),
    ...clusters
      .filter(({ rootCa }) => rootCa?.rootRotation)
      .map(() => refusal('the root CA is being rotated: wait until "docker info" no longer shows that')),
  ];
}

function checkCluster({ spec, rootCa }: Cluster): Finding[] {
  if (spec?.caConfig?.externalCas.length === 0 && rootCa?.caKey.length) return [];
  return [refusal('Skein has no external CAs: give the swarm a CA of its own with "docker swarm ca --rotate"')];
}

function checkNetwork({ spec }: Network): Finding[] {
  if (!spec || spec.annotations?.labels[predefinedLabel] !== undefined) return [];
  return refusalsOf(`network ${spec.annotations?.name}`, () => checkNetworkSettings(spec));
}

function checkService({ spec }: Service): Finding[] {
  if (!spec) return [];
  const subject = `service ${spec.annotations?.name}`;
  const { runtime, logDriver: log } = spec.task ?? {};
  if (runtime?.case !== 'container') return [refusal(`${subject} installs a plugin, and Skein has none: remove it`)];
  return [
    ...refusalsOf(subject, () => checkServiceSpec(spec)),
    ...(log?.name ? refusalsOf(subject, () => checkLogConfig({ Type: log.name, Config: log.options })) : []),
    ...runtime.value.mounts.flatMap((mount) => checkMount(subject, mount)),
  ];
}

function checkMount(subject: string, { type, source, target, volumeOptions }: Mount): Finding[] {
  if (type === Mount_Type.BIND || type === Mount_Type.TMPFS) return [];
  if (type !== Mount_Type.VOLUME)
    return [refusal(`${subject}: ${target} has the mount type ${Mount_Type[type]}: use bind, tmpfs or volume`)];
  const driver = volumeOptions?.driverConfig?.name || 'local';
  if (driver === 'local') return [];
  return [refusal(`${subject}: volume ${source || target} needs the plugin ${driver}: use the driver local`)];
}

const runsOnce = ({ spec }: Service): boolean =>
  spec?.mode.case === 'replicatedJob' ||
  spec?.mode.case === 'globalJob' ||
  spec?.task?.restart?.condition === Condition.NONE;
