/** Finds the mistakes in the labels for publishing, balancing and broadcast. */
import { closest, devicesLabel, didYouMean, privilegedLabel, socketLabel } from '../../base/index.ts';
import { EndpointSpec_ResolutionMode, type NetworkSpec, type ServiceSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { balanceLabels, balancingProblems } from './balancing.ts';
import { allPorts, isPublishLabel, publishLabelsLike, readScopes } from './port-scopes.ts';
import { choiceProblems, invalidLabel, type Labels, quoted } from './problems.ts';
import { scheduleDoubts, scheduleLabels, scheduleProblems } from './schedule.ts';
import { volumeProblems, volumesLabel, withLabel } from './volumes.ts';

/** `masquerade` makes every entrance of the mesh replace clients' addresses with its own, as Docker does. `client` keeps them. */
export const ingressSourceLabel = 'skein.ingress.source';
const broadcastLabel = 'skein.broadcast';
const skipLabel = 'skein.doctor.skip';
const skippableChecks = ['services', 'programs', 'traffic', 'names'];
const fixedServiceLabels = [ingressSourceLabel, ...balanceLabels, ...scheduleLabels, volumesLabel, withLabel];
const ownTopics = ['publish', 'balance', 'broadcast', 'ingress', 'schedule', 'cron', 'timezone', 'volumes'];
/** Similar words that are not mistakes for those. */
const otherTopics = ['policy', 'egress'];

/** @returns whether the key belongs to these features, or is a near miss whose author expects it to. */
function isMeant(key: string): boolean {
  const topic = /^skein[._-]([a-z]{1,20})/i.exec(key)?.[1] ?? '';
  return ownTopics.includes(closest(topic, [...ownTopics, ...otherTopics]) ?? '');
}

const isServiceLabel = (key: string): boolean => fixedServiceLabels.includes(key) || isPublishLabel(key);
const meantKeys = (labels: Labels | undefined): string[] => Object.keys(labels ?? {}).filter(isMeant);

function unknownLabel(key: string, known: readonly string[], list: string): string {
  return `unknown label ${quoted(key)}${didYouMean(key.slice(0, 80), known)}: ${list}`;
}

/** @returns the checks of `skein doctor` that leave out a service with these labels. */
export const skippedChecks = (labels: Labels): string[] =>
  (labels[skipLabel] ?? '').split(',').flatMap((name) => name.trim() || []);

export function serviceLabelProblems(spec: ServiceSpec): string[] {
  const { annotations, endpoint, task } = spec;
  const labels = annotations?.labels ?? {};
  const ports = allPorts(endpoint);
  const list = `services can have ${fixedServiceLabels.join(', ')}, skein.publish.PORT.address and skein.publish.PORT.nodes`;
  const unknown = meantKeys(labels)
    .filter((key) => !isServiceLabel(key))
    .map((key) =>
      key === broadcastLabel
        ? invalidLabel(key, 'it is for networks: set it when you create the network')
        : unknownLabel(key, [...fixedServiceLabels, ...publishLabelsLike(key.slice(0, 80), ports)], list),
    );
  const ofContainer = task?.runtime.case === 'container' ? task.runtime.value.labels : {};
  const misplaced = meantKeys(ofContainer).map((key) =>
    invalidLabel(key, 'it has no effect on a container: use --label, or deploy.labels in a stack file'),
  );
  const forContainers = [devicesLabel, privilegedLabel, socketLabel]
    .filter((key) => key in labels)
    .map((key) => invalidLabel(key, 'it has no effect on a service: use --container-label, or labels in a stack file'));
  const withoutBalancer = (endpoint?.mode === EndpointSpec_ResolutionMode.DNSRR ? balanceLabels : [])
    .filter((key) => (labels[key] ?? 'none') !== 'none')
    .map((key) => invalidLabel(key, 'endpoint mode dnsrr has no load balancer: use mode vip, or remove the label'));
  return [
    ...unknown,
    ...misplaced,
    ...forContainers,
    ...withoutBalancer,
    ...choiceProblems(ofContainer, socketLabel, ['read', 'read,logs']),
    ...choiceProblems(labels, ingressSourceLabel, ['client', 'masquerade']),
    ...skippedChecks(labels).flatMap((name) => choiceProblems({ [skipLabel]: name }, skipLabel, skippableChecks)),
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
    .filter((key) => key !== broadcastLabel)
    .map((key) =>
      isServiceLabel(key)
        ? invalidLabel(key, "it is for services: set it on the network's services")
        : unknownLabel(key, [broadcastLabel], `networks can have ${broadcastLabel}`),
    );
  const problems = [...unknown, ...choiceProblems(labels, broadcastLabel, ['true', 'false'])];
  if (hasBroadcast(spec) && spec.ingress)
    problems.push(
      invalidLabel(broadcastLabel, 'the ingress network carries only published ports: leave the label out'),
    );
  return problems;
}
