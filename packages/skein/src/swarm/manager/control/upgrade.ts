/** Gives a swarm of an earlier release, or of dockerd, the behaviour of a new one. It restarts no task. */

import { clone, create } from '@bufbuild/protobuf';
import { withoutQuotation } from '../../../base/containers/evidence.ts';
import { isSystemPath } from '../../../base/host/system-path.ts';
import type { Logger } from '../../../base/index.ts';
import { declarationIn, declare, skeinLabels } from '../../../base/labels/index.ts';
import { stackLabel } from '../../../base/policy/index.ts';
import { hasPlugin } from '../../../base/swarmkit/features.ts';
import { type Cluster, type Service, ServiceSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { UpdateStatus_UpdateState as UpdateState, UpdateStatusSchema } from '../../../base/swarmkit/gen/types_pb.js';
import { volumePolicyOf, volumesLabel } from '../../spec/index.ts';
import type { ReadTransaction, Store, WriteTransaction } from '../../store/index.ts';
import { followsVolumesDefault, mountsOf, serviceName } from '../data/data.ts';
import { overlaps, placesOf } from '../data/writers/places.ts';
import { type Holder, holdersOf, isGuarded } from '../data/writers/rivals.ts';
import { rebalancing } from '../goals/rebalance/index.ts';
import { lastChange } from '../members/data-path/index.ts';
import { isServing, isUpdating, isWanted } from '../model/tasks.ts';
import { enqueue } from '../replacement/queue.ts';

/** The value of `Cluster.defaultsRelease` once this is done. */
export const upgradedTo = '0.6.0';

const labelsOf = (spec: ServiceSpec | undefined): Record<string, string> => spec?.annotations?.labels ?? {};

/**
 * A leader calls this before its loops start. The cluster is marked last, so the next leader completes an interrupted run.
 * @param hostBeganWithWait whether 0.4.0 or 0.5.0 has marked this host as a new installation.
 */
export function upgradeSwarm(store: Store, logger: Logger, hostBeganWithWait: boolean): void {
  requeueDisplaced(store);
  const [cluster] = store.view((tx) => tx.list('cluster'));
  if (cluster === undefined || cluster.defaultsRelease === upgradedTo) return;
  const stacks = store.view((tx) => Map.groupBy(tx.list('service'), ({ spec }) => labelsOf(spec)[stackLabel] ?? ''));
  for (const [name, services] of stacks) if (name) store.update((tx) => upgradeStack(tx, services));
  forgetOutput(store);
  const waiting = store.update((tx) => {
    const waitsForVolumes = cluster.waitsForVolumes || !hasChosenFollow(tx, cluster, hostBeganWithWait);
    const concerned = tx.list('service').filter((service) => followsVolumesDefault(tx, service));
    // 0.5.0 recorded no choice of the data path, but only a user leaves WireGuard.
    const hasChosenVxlan = cluster.hasChosenVxlan || (!cluster.wireguard && lastChange(tx)?.from?.wireguard === true);
    tx.update('cluster', { ...cluster, waitsForVolumes, hasChosenVxlan, defaultsRelease: upgradedTo });
    return waitsForVolumes === cluster.waitsForVolumes ? [] : concerned.map(serviceName);
  });
  logger.info({ waiting }, "the swarm has today's defaults; these services now wait for the node of their data");
}

/**
 * A leader of 0.5.0 stores a drain, a shutdown or a rebalancing as an update, which could now be rolled back. The first two
 * queue their tasks again by themselves, and outrank this cause.
 */
function requeueDisplaced(store: Store): void {
  for (const stored of store.view((tx) => tx.list('service')).filter(({ displacedTasks }) => displacedTasks.length > 0))
    store.update((tx) => {
      const updateStatus = create(UpdateStatusSchema, { state: UpdateState.COMPLETED, message: 'update completed' });
      const service = { ...stored, displacedTasks: [], updateStatus };
      const tasks = stored.displacedTasks.flatMap((id) => tx.get('task', id) ?? []).filter(isServing);
      tx.update('service', service);
      if (isUpdating(stored)) enqueue(tx, service, tasks, rebalancing, Date.now());
    });
}

/** Earlier releases have stored the output of failed tasks with the values of variables and configs. */
function forgetOutput(store: Store): void {
  const quotes = (text = ''): boolean => withoutQuotation(text) !== text;
  for (const { status, ...task } of store.view((tx) => tx.list('task')))
    if (status && quotes(status.err))
      store.update((tx) => tx.update('task', { ...task, status: { ...status, err: withoutQuotation(status.err) } }));
  for (const stored of store.view((tx) => tx.list('service'))) {
    if (!quotes(stored.updateStatus?.message) && !quotes(stored.scheduleStatus?.failure)) continue;
    const service = clone(ServiceSchema, stored);
    const { updateStatus, scheduleStatus } = service;
    if (updateStatus) updateStatus.message = withoutQuotation(updateStatus.message);
    if (scheduleStatus) scheduleStatus.failure = withoutQuotation(scheduleStatus.failure);
    store.update((tx) => tx.update('service', service));
  }
}

/**
 * 0.4.0 recorded no choice. But `follow` is one in a swarm that began with that release, as `answersForTasks` and the hosts
 * tell. In doubt it is none, because `wait` loses no data.
 */
function hasChosenFollow(tx: ReadTransaction, cluster: Cluster, hostBeganWithWait: boolean): boolean {
  const { chosenDefaults, defaultsRelease, answersForTasks } = cluster;
  if (chosenDefaults.includes('volumes')) return true;
  if (defaultsRelease !== '' || !answersForTasks || chosenDefaults.includes('remote-containers')) return false;
  const isAnnounced = (release: string): boolean =>
    tx
      .list('node')
      .some(({ description }) => hasPlugin(description?.engine?.plugins ?? [], 'Skein', `defaults-of-${release}`));
  return !['0.2.0', '0.3.0', 'migrated'].some(isAnnounced) && (isAnnounced('0.4.0') || hostBeganWithWait);
}

/** Gives the services the labels that `stack deploy` writes today. A rollback keeps them. */
function upgradeStack(tx: WriteTransaction, services: readonly Service[]): void {
  const writers = services.filter(({ spec }) => writes(spec));
  const holders = holdersOf(tx, writers);
  const isInTheWay = (service: Service, holder: Holder): boolean =>
    isGuarded(tx, service, { reach: 'node' }) &&
    placesOf(tx, { service, slot: 1n, spec: service.spec?.task }).some((own) =>
      placesOf(tx, holder).some((held) => overlaps(own, held)),
    );
  // A service that waits for another's data may be that one's new name. Only a stack without a record gives it that data.
  const renamed = writers.filter(
    (service) =>
      tx.tasksByService(service.id).some(isWanted) &&
      !holders.some((holder) => holder.service === service) &&
      holders.some((holder) => isInTheWay(service, holder)),
  );
  const getsRecord = !services.some(({ spec }) => declarationIn(labelsOf(spec))) && renamed.length === 0;
  // A replica that waits for another writer must not be let in.
  const slots = Map.groupBy(holders, ({ service }) => serviceName(service));
  for (const stored of services) {
    const service = clone(ServiceSchema, stored);
    const replicas = new Set(slots.get(serviceName(service))?.map(({ slot }) => slot)).size || 1;
    let isChanged = renamed.includes(stored);
    if (isChanged) service.deploymentId ||= service.id;
    for (const spec of [service.spec, service.previousSpec]) {
      const labels = labelsOf(spec);
      const before = Object.keys(labels).length;
      const isCompose = skeinLabels.deployment.key in labels;
      // Nothing tells the user's own `share` from that of --compose. The next deployment does.
      const isShareImplied = isCompose && (labels[volumesLabel] ?? 'share') === 'share';
      if (isCompose && hasLastingData(spec)) labels[volumesLabel] ??= 'share';
      if (getsRecord && writes(spec))
        labels[skeinLabels.writers.key] = declare(
          { replicas, services: [...slots.keys()].sort(), isShareImplied },
          {},
          [],
        );
      isChanged ||= Object.keys(labels).length > before;
    }
    if (isChanged) tx.update('service', service);
  }
}

const writes = (spec: ServiceSpec | undefined): boolean =>
  spec?.mode.case === 'replicated' &&
  mountsOf(spec.task).some(({ source, readOnly }) => source && !readOnly && !isSystemPath(source));

/** The services that `--compose` has labelled with `share` since 0.3.0. */
const hasLastingData = (spec: ServiceSpec | undefined): boolean =>
  volumePolicyOf(labelsOf(spec), true) !== 'follow' &&
  (spec?.mode.case === 'replicated' || (spec?.mode.case === 'replicatedJob' && mountsOf(spec.task).length > 0));
