/** Finds the mistakes in labels for which a manager refuses a service or a network. */
import { closest } from '../../base/index.ts';
import {
  belongsOn,
  invalidLabel,
  keysFor,
  type Labels,
  listItems,
  nearestKey,
  quoted,
  skeinLabels,
  valueProblems,
} from '../../base/labels/index.ts';
import { EndpointSpec_ResolutionMode, type NetworkSpec, type ServiceSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { balanceLabels, balancingProblems } from './balancing.ts';
import { allPorts, publishLabelsLike, readScopes } from './port-scopes.ts';
import { scheduleDoubts, scheduleProblems } from './schedule.ts';
import { volumeProblems } from './volumes.ts';

/** `masquerade` makes every entrance of the mesh replace clients' addresses with its own, as Docker does. `client` keeps them. */
export const ingressSourceLabel = skeinLabels.ingressSource.key;
const broadcastLabel = skeinLabels.broadcast.key;
/** Near misses of these are refused, and all others get a warning. A new topic would refuse what a release accepts. */
const ownTopics = ['publish', 'balance', 'broadcast', 'ingress', 'schedule', 'cron', 'timezone', 'volumes'];
/** Similar words that are not mistakes for those. */
const otherTopics = ['policy', 'egress'];

/** @returns whether the key belongs to these features, or is a near miss whose author expects it to. */
function isMeant(key: string): boolean {
  const topic = /^skein[._-]([a-z]{1,20})/i.exec(key)?.[1] ?? '';
  return ownTopics.includes(closest(topic, [...ownTopics, ...otherTopics]) ?? '');
}

const meantKeys = (labels: Labels | undefined): string[] => Object.keys(labels ?? {}).filter(isMeant);

function unknownLabel(key: string, holder: 'service' | 'network', similar: readonly string[] = []): string {
  const known = keysFor(holder);
  const meant = nearestKey(holder, key, similar);
  const suggestion = meant ? ` (did you mean "${meant}"?)` : '';
  return `unknown label ${quoted(key)}${suggestion}: ${holder}s can have ${known.join(', ')}`;
}

/** @returns the checks of `skein doctor` that leave out a service with these labels. */
export const skippedChecks = (labels: Labels): string[] => listItems(labels[skeinLabels.doctorSkip.key]);

export function serviceLabelProblems(spec: ServiceSpec): string[] {
  const { annotations, endpoint, task } = spec;
  const labels = annotations?.labels ?? {};
  const ports = allPorts(endpoint);
  const unknown = meantKeys(labels)
    .filter((key) => !belongsOn('service', key))
    .map((key) =>
      belongsOn('network', key)
        ? invalidLabel(key, 'it is for networks: set it when you create the network')
        : unknownLabel(key, 'service', publishLabelsLike(key.slice(0, 80), ports)),
    );
  const ofContainer = task?.runtime.case === 'container' ? task.runtime.value.labels : {};
  const misplaced = meantKeys(ofContainer).map((key) =>
    invalidLabel(key, 'it has no effect on a container: use --label, or deploy.labels in a stack file'),
  );
  const forContainers = keysFor('container')
    .filter((key) => key in labels && !belongsOn('service', key))
    .map((key) => invalidLabel(key, 'it has no effect on a service: use --container-label, or labels in a stack file'));
  const withoutBalancer = (endpoint?.mode === EndpointSpec_ResolutionMode.DNSRR ? balanceLabels : [])
    .filter((key) => (labels[key] ?? 'none') !== 'none')
    .map((key) => invalidLabel(key, 'endpoint mode dnsrr has no load balancer: use mode vip, or remove the label'));
  return [
    ...unknown,
    ...misplaced,
    ...forContainers,
    ...withoutBalancer,
    ...valueProblems('container', ofContainer),
    ...valueProblems('service', labels),
    ...balancingProblems(labels),
    ...volumeProblems(spec),
    ...scheduleProblems(spec),
    ...scheduleDoubts(spec),
    ...readScopes(labels, ports).problems,
  ];
}

export const hasBroadcast = (spec: NetworkSpec | undefined): boolean =>
  spec?.annotations?.labels[broadcastLabel] === 'true';

export function networkLabelProblems(spec: NetworkSpec): string[] {
  const labels = spec.annotations?.labels ?? {};
  const unknown = meantKeys(labels)
    .filter((key) => !belongsOn('network', key))
    .map((key) =>
      belongsOn('service', key)
        ? invalidLabel(key, "it is for services: set it on the network's services")
        : unknownLabel(key, 'network'),
    );
  const problems = [...unknown, ...valueProblems('network', labels)];
  if (hasBroadcast(spec) && spec.ingress)
    problems.push(
      invalidLabel(broadcastLabel, 'the ingress network carries only published ports: leave the label out'),
    );
  return problems;
}
