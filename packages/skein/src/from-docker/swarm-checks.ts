/** Runs Skein's validation over the objects of a Docker swarm. */

import { rejectUnsupportedFields } from '../api/compatibility/reject.ts';
import { configSpec, secretSpec } from '../api/convert/secret.ts';
import { serviceSpec } from '../api/convert/service.ts';
import { containerNamesLabel } from '../base/containers/compose-labels.ts';
import { silentLogger } from '../base/index.ts';
import type { Cluster, Config, Network, Secret, Service } from '../base/swarmkit/gen/objects_pb.js';
import {
  RestartPolicy_RestartCondition as Condition,
  type Mount,
  Mount_Type,
  TaskState,
  UpdateStatus_UpdateState as UpdateState,
} from '../base/swarmkit/gen/types_pb.js';
import { checkLogConfig } from '../runtime/container/index.ts';
import { predefinedLabel } from '../swarm/manager/addresses/index.ts';
import { createControl } from '../swarm/manager/control/index.ts';
import { type Control, PlaintextNetworks } from '../swarm/manager/index.ts';
import { isQueued } from '../swarm/manager/model/replacement.ts';
import { volumePolicyOf } from '../swarm/spec/index.ts';
import { openStore, type Store } from '../swarm/store/index.ts';
import { difference, type Finding, refusal, refusalsOf } from './findings.ts';
import { otherManagers } from './order.ts';
import type { SwarmObjects, SwarmState } from './swarm/index.ts';
import { encodeObjects } from './swarm/objects.ts';

/** @returns a store in memory that has these objects. */
export function storeWith(objects: SwarmObjects): Store & Disposable {
  const store = openStore({ path: ':memory:', logger: silentLogger() });
  store.apply({ version: 1n, revision: 0n, changes: encodeObjects(objects), notes: [] });
  return store;
}

/** Lets a manager of Skein create each object again. */
export function checkSwarm(objects: SwarmObjects): Finding[] {
  const { clusters, services, networks, secrets, configs, tasks } = objects;
  using bare = storeWith({ ...objects, services: [], tasks: [], networks: [], secrets: [], configs: [] });
  // Services refer to the other objects by ID.
  using furnished = storeWith({ ...objects, services: [], tasks: [] });
  const controlOf = (store: Store): Control => createControl({ store, logger: silentLogger() });
  const running = new Set(tasks.filter(({ status }) => status?.state === TaskState.RUNNING).map((t) => t.serviceId));
  return [
    ...clusters.flatMap(checkCluster),
    ...networks.flatMap((network) => checkNetwork(controlOf(bare), network)),
    ...services.flatMap((service) => checkService(controlOf(furnished), service)),
    ...secrets.flatMap((secret) => checkSecret(controlOf(bare), secret)),
    ...configs.flatMap((config) => checkConfig(controlOf(bare), config)),
    ...services
      .filter((service) => running.has(service.id) && runsOnce(service))
      .map(({ spec }) =>
        difference(`service ${spec?.annotations?.name} runs only once, but a task that is interrupted starts again`),
      ),
  ];
}

/** @returns the obstacles that keep this node from changing its engine now, in either direction. */
export function checkChange(state: SwarmState): Finding[] {
  const others = otherManagers(state);
  return [
    ...(others === undefined ? [] : [refusal(others)]),
    ...state.unsupported.map(refusal),
    ...(state.objects ? checkUpdates(state.objects) : []),
  ];
}

/** The progress of an update is partly in the leader's memory. */
export function checkUpdates({ clusters, services, tasks }: SwarmObjects): Finding[] {
  const updating = services.filter(({ updateStatus }) =>
    [UpdateState.UPDATING, UpdateState.ROLLBACK_STARTED].includes(updateStatus?.state ?? UpdateState.UNKNOWN),
  );
  return [
    ...updating.map(({ spec }) =>
      refusal(`service ${spec?.annotations?.name} is being updated: wait for the end, or roll it back`),
    ),
    ...[...new Set(tasks.filter(isQueued).map(({ serviceAnnotations }) => serviceAnnotations?.name))].map((name) =>
      refusal(`a task of service ${name} is moving to another node: wait for the end`),
    ),
    ...clusters
      .filter(({ rootCa }) => rootCa?.rootRotation)
      .map(() => refusal('the root CA is being rotated: wait until "docker info" no longer shows that')),
  ];
}

/** For the way back. */
export function checkWaiting({ services, clusters }: SwarmObjects): Finding[] {
  const waiting = services.filter(({ spec }) => {
    const hasMounts = spec?.task?.runtime.case === 'container' && spec.task.runtime.value.mounts.length > 0;
    const byDefault = clusters[0]?.waitsForVolumes && hasMounts && spec.mode.case === 'replicated';
    return volumePolicyOf(spec?.annotations?.labels, byDefault) !== 'follow';
  });
  const names = waiting.map(({ spec }) => spec?.annotations?.name).join(', ');
  return names ? [difference(`dockerd may start ${names} on a node without their volumes: add constraints`)] : [];
}

/** For the way back. dockerd keeps the labels, and treats the service as an ordinary job. */
export function checkSchedules({ services }: SwarmObjects): Finding[] {
  return services
    .filter(({ scheduleStatus }) => scheduleStatus)
    .map(({ spec }) =>
      difference(
        `dockerd has no schedules: job ${spec?.annotations?.name} will run after each update instead, and at once if it has never run`,
      ),
    );
}

/** For the way back. Each service with Compose's rules has this label, so a refusal would block every project. */
export function checkComposeServices({ services }: SwarmObjects): Finding[] {
  const names = services.flatMap(({ spec }) =>
    spec?.annotations?.labels[containerNamesLabel] ? spec.annotations.name : [],
  );
  const text = `dockerd lacks Compose's rules: ${names.join(', ')} will lose names such as STACK-SERVICE-1, and a task that has finished may run again`;
  return names.length > 0 ? [difference(text)] : [];
}

function checkCluster({ spec, rootCa }: Cluster): Finding[] {
  if (spec?.caConfig?.externalCas.length === 0 && rootCa?.caKey.length) return [];
  return [refusal('Skein has no external CAs: give the swarm a CA of its own with "docker swarm ca --rotate"')];
}

/** It is removed again, because a subnet that is chosen here could be in the way of the next network. */
function checkNetwork(control: Control, { spec }: Network): Finding[] {
  if (!spec || spec.annotations?.labels[predefinedLabel] !== undefined) return [];
  return refusalsOf(`network ${spec.annotations?.name}`, () => control.removeNetwork(control.createNetwork(spec).id));
}

function checkSecret(control: Control, { spec, internal }: Secret): Finding[] {
  if (!spec || internal) return [];
  const subject = `secret ${spec.annotations?.name}`;
  if (spec.driver?.name)
    return [refusal(`${subject}: Skein has no secret drivers: replace it with an ordinary secret`)];
  return refusalsOf(subject, () => {
    rejectUnsupportedFields('secret create', secretSpec.encode(spec));
    control.createSecret(spec);
  });
}

function checkConfig(control: Control, { spec }: Config): Finding[] {
  if (!spec) return [];
  return refusalsOf(`config ${spec.annotations?.name}`, () => {
    rejectUnsupportedFields('config create', configSpec.encode(spec));
    control.createConfig(spec);
  });
}

function checkService(control: Control, { spec }: Service): Finding[] {
  if (!spec) return [];
  const subject = `service ${spec.annotations?.name}`;
  const { runtime, logDriver: log } = spec.task ?? {};
  if (runtime?.case !== 'container')
    return [refusal(`${subject} installs a plugin: remove it, and run "docker plugin install" on each node`)];
  return [
    ...refusalsOf(subject, () => {
      rejectUnsupportedFields('service create', serviceSpec.encode(spec));
      try {
        control.createService(spec);
      } catch (error) {
        // The service keeps running, and the leader encrypts its way when all nodes have moved.
        if (!(error instanceof PlaintextNetworks)) throw error;
      }
    }),
    ...(log?.name ? refusalsOf(subject, () => checkLogConfig({ Type: log.name, Config: log.options })) : []),
    ...runtime.value.mounts.flatMap((mount) => checkMount(subject, mount)),
  ];
}

function checkMount(subject: string, { type, target }: Mount): Finding[] {
  if ([Mount_Type.BIND, Mount_Type.TMPFS, Mount_Type.VOLUME].includes(type)) return [];
  return [refusal(`${subject}: ${target} has the mount type ${Mount_Type[type]}: use bind, tmpfs or volume`)];
}

const runsOnce = ({ spec }: Service): boolean =>
  spec?.mode.case === 'replicatedJob' ||
  spec?.mode.case === 'globalJob' ||
  spec?.task?.restart?.condition === Condition.NONE;
