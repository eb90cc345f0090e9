/** The features that a task needs from its node. A node without them would ignore a setting, or fail the task. */
import { type Feature, hasFeature } from '../../../base/index.ts';
import { allLabels, type Label, skeinLabels } from '../../../base/labels/index.ts';
import { egressLabel, fromLabel, ownVolumesOf, sharedNetworksOf } from '../../../base/policy/index.ts';
import type { Network, Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { containerOf, hasBroadcast, readScopes, volumePolicyOf } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { enforcesEgress, isEnforced } from '../addresses/policy.ts';
import { claimsIn, isCurrent } from './claims.ts';

/** A task, with the present state of its service and networks. The task's own copies are never updated. */
export interface Demand {
  readonly task: Task;
  /** The service's labels. The attachment of a standalone container has none. */
  readonly labels: Readonly<Record<string, string>>;
  readonly networks: readonly Network[];
  readonly tx: ReadTransaction;
}

export interface Need {
  readonly feature: Feature;
  /** The setting as users know it. `service ps` shows "SETTING is not available on 2 nodes: REMEDY". */
  readonly setting: string;
  readonly remedy: string;
  applies(demand: Demand): boolean;
}

const upgrade = 'run this version of Skein there, or exclude such nodes with a constraint';
const upgradeOrBpf = `${upgrade}. If they have this version, "skein info" there shows why the kernel refuses BPF`;

export const needs: readonly Need[] = [
  {
    feature: 'shared-images',
    setting: 'an image from a manager',
    remedy: 'run this version of Skein there, or push the image to a registry',
    // Other nodes can find a plain name or a plain ID among their own images, but not NAME@ID.
    applies: ({ task: { spec } }) =>
      spec?.runtime.case === 'container' &&
      spec.runtime.value.imagePin !== undefined &&
      spec.runtime.value.image.includes('@'),
  },
  {
    feature: skeinLabels.broadcast.needs.feature,
    setting: 'a network with skein.broadcast',
    remedy: upgrade,
    applies: ({ networks }) => networks.some(({ spec }) => hasBroadcast(spec)),
  },
  {
    feature: skeinLabels.publishAddress.needs.feature,
    setting: 'publishing on one address or some nodes',
    remedy: upgrade,
    applies: ({ task, labels }) =>
      (task.endpoint?.scopedPorts.length ?? 0) > 0 ||
      // Earlier releases stored the labels without applying them.
      readScopes(labels, task.endpoint?.spec?.ports ?? []).ports.some(({ scope }) => scope),
  },
  {
    feature: skeinLabels.https.needs.feature,
    setting: skeinLabels.https.key,
    remedy: upgrade,
    applies: ({ task }) => Boolean(task.spec?.https),
  },
  {
    feature: 'grant-limits',
    setting: "the check of a limited stack's volumes and host names",
    remedy: upgrade,
    applies: ({ task: { serviceAnnotations, spec } }) =>
      ownVolumesOf(serviceAnnotations?.labels).length > 0 ||
      (sharedNetworksOf(serviceAnnotations?.labels).length > 0 && Boolean(containerOf({ task: spec })?.hostname)),
  },
  {
    feature: 'slot-volumes',
    setting: "keeping an image's volumes",
    remedy: upgrade,
    applies: ({ task: { serviceId, serviceAnnotations, slot }, labels, tx }) =>
      volumePolicyOf(labels, true) === 'wait' &&
      claimsIn(tx)
        .ofSlot(serviceAnnotations?.name ?? '', slot)
        .some((claim) => claim.serviceId === serviceId && isCurrent(claim)),
  },
  ...allLabels.flatMap(needOfLabel),
  {
    feature: skeinLabels.policyFrom.needs.feature,
    setting: `a network with ${fromLabel}`,
    remedy: upgradeOrBpf,
    applies: ({ networks, tx }) => networks.some((network) => isEnforced(tx, network)),
  },
  {
    feature: skeinLabels.policyEgress.needs.feature,
    setting: egressLabel,
    remedy: upgradeOrBpf,
    applies: ({ task, tx }) => enforcesEgress(tx.get('service', task.serviceId)),
  },
];

/** @returns the need of each task whose service or container has the label. */
function needOfLabel({ key, on, needs: need }: Label): Need[] {
  if (need === undefined || need.hasRule) return [];
  const applies = ({ task: { spec }, labels }: Demand): boolean =>
    (on.includes('service') && key in labels) ||
    (on.includes('container') && spec?.runtime.case === 'container' && key in spec.runtime.value.labels);
  return [{ setting: key, remedy: upgrade, ...need, applies }];
}

/** @returns whether the node has the feature, or the task does not need it. */
export function meetsNeed(tx: ReadTransaction, task: Task, node: Node, need: Need): boolean {
  return hasFeature(node, need.feature) || !need.applies(demandOf(tx, task));
}

/** @returns the first need of the task that the node does not meet. */
export function unmetNeed(tx: ReadTransaction, task: Task, node: Node): Need | undefined {
  return needs.find((need) => !meetsNeed(tx, task, node, need));
}

function demandOf(tx: ReadTransaction, task: Task): Demand {
  const annotations = tx.get('service', task.serviceId)?.spec?.annotations ?? task.serviceAnnotations;
  const networks = task.networks.flatMap(({ network }) => (network ? (tx.get('network', network.id) ?? network) : []));
  return { task, labels: annotations?.labels ?? {}, networks, tx };
}
