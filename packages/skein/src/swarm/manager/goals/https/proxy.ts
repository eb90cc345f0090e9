/** Keeps the proxy's service and network while any service has the label skein.https, and removes them afterwards. */
import { create } from '@bufbuild/protobuf';
import { durationFromMs } from '@bufbuild/protobuf/wkt';
import { defaultProxyImage, formerProxyImages } from '../../../../base/containers/proxy-image.ts';
import { newObjectId, RpcError } from '../../../../base/index.ts';
import { proxyName, proxyPorts, skeinLabels } from '../../../../base/labels/index.ts';
import {
  HttpsSettingsSchema,
  NetworkSchema,
  type Service,
  ServiceSchema,
  type Task,
} from '../../../../base/swarmkit/gen/objects_pb.js';
import {
  type ContainerSpec,
  ContainerSpecSchema,
  type ServiceSpec,
  ServiceSpecSchema,
  TaskSpec_HttpsPart,
} from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  Mount_Type,
  UpdateConfig_FailureAction,
  UpdateConfig_UpdateOrder,
} from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../../store/index.ts';
import { addressPools, allocateNetwork, isProxyNetwork, type NetworkAllocationOptions } from '../../addresses/index.ts';
import { encryptedOption, hasEncryptedNetwork } from '../../members/data-path/shared-networks.ts';
import type { LoopTask } from '../../model/loop.ts';
import { isAlive } from '../../model/tasks.ts';
import { ensureAccountKey } from './records.ts';
import { type Settings, settingsOf } from './settings.ts';
import { isBackend } from './sites.ts';

/** Each node takes two addresses, so the usual 254 would not suffice for a few hundred nodes. */
const subnetSize = 22;
/** A smaller pool needs its addresses for the user's networks. */
const largePool = 18;

export const isProxyTask = ({ spec }: Task): boolean => spec?.https === TaskSpec_HttpsPart.PROXY;
export const isProxy = ({ spec }: Service): boolean => spec?.task?.https === TaskSpec_HttpsPart.PROXY;

export function findProxy(tx: ReadTransaction): Service | undefined {
  const service = tx.findByName('service', proxyName);
  return service && isProxy(service) ? service : undefined;
}

/** @returns the state of a proxy that has an earlier release's default image, which the user has not named. */
export function imageUpgradeOf(tx: ReadTransaction): 'due' | 'rolled back' | undefined {
  const runtime = findProxy(tx)?.spec?.task?.runtime;
  const https = tx.list('cluster')[0]?.https;
  if (runtime?.case !== 'container' || !formerProxyImages.includes(runtime.value.image) || https?.image)
    return undefined;
  return https?.triedImage === defaultProxyImage.pinned ? 'rolled back' : 'due';
}

/** Caddy starts without a configuration. The node loads one before the task gets connections. */
function proxySpec({ image, imagePin }: ContainerSpec): ServiceSpec {
  const update = { parallelism: 1n, order: UpdateConfig_UpdateOrder.START_FIRST, monitor: durationFromMs(5_000) };
  const container = {
    image,
    imagePin,
    command: ['caddy', 'run'],
    dir: '/tmp',
    env: ['CADDY_ADMIN=unix//tmp/admin.sock', 'XDG_CONFIG_HOME=/tmp', 'XDG_DATA_HOME=/tmp'],
    // Only root can read the keys.
    user: '0',
    readOnly: true,
    mounts: [{ type: Mount_Type.TMPFS, target: '/tmp' }],
    capabilityDrop: ['ALL'],
    capabilityAdd: ['CAP_NET_BIND_SERVICE'],
    privileges: { noNewPrivileges: true },
    sysctls: {
      // A reload closes the listening sockets. With this, the new ones get their waiting connections.
      'net.ipv4.tcp_migrate_req': '1',
      // Each request takes a local port, which would otherwise rest for a minute.
      'net.ipv4.tcp_tw_reuse': '1',
    },
    // An image's own check would ask for a configuration that it does not have.
    healthcheck: { test: ['NONE'] },
  };
  return create(ServiceSpecSchema, {
    annotations: { name: proxyName, labels: { [skeinLabels.prefer.key]: 'node' } },
    mode: { case: 'global', value: {} },
    task: {
      https: TaskSpec_HttpsPart.PROXY,
      runtime: { case: 'container', value: container },
    },
    update: { ...update, failureAction: UpdateConfig_FailureAction.ROLLBACK },
    rollback: update,
    endpoint: { ports: proxyPorts.map((port) => ({ targetPort: port, publishedPort: port })) },
  });
}

/** A constraint may keep the keys off some nodes, so it has to outlast the renaming of the only application. */
function nextSpec({ image, formerProxy }: Settings): ServiceSpec {
  const spec = proxySpec(image);
  if (formerProxy?.task === undefined || spec.task === undefined) return spec;
  const { annotations, endpoint } = formerProxy;
  const { placement, resources, logDriver, runtime } = formerProxy.task;
  if (runtime.case === 'container' && runtime.value.image === image.image && spec.task.runtime.case === 'container')
    spec.task.runtime.value.pullOptions = runtime.value.pullOptions;
  return { ...spec, annotations, endpoint, task: { ...spec.task, placement, resources, logDriver } };
}

function removeProxy(tx: WriteTransaction, { id, spec: formerProxy }: Service): void {
  tx.delete('service', id);
  const [cluster] = tx.list('cluster');
  const runtime = formerProxy?.task?.runtime;
  if (cluster === undefined || runtime?.case !== 'container') return;
  const https = cluster.https ?? create(HttpsSettingsSchema);
  // An image in the settings may have failed, and the proxy has then rolled back to one that works.
  const image =
    https.image && create(ContainerSpecSchema, { image: runtime.value.image, imagePin: runtime.value.imagePin });
  tx.update('cluster', { ...cluster, https: { ...https, image, formerProxy } });
}

/** @param check refuses to create the proxy. @throws RpcError if the proxy is needed, and cannot exist. */
export function reconcileProxy(
  tx: WriteTransaction,
  allocation: NetworkAllocationOptions,
  check: (tx: ReadTransaction) => void,
): void {
  const proxy = findProxy(tx);
  const network = tx.findByName('network', proxyName);
  if (!tx.list('service').some(isBackend)) {
    if (proxy) removeProxy(tx, proxy);
    // An update that removes the label may still roll back.
    if (network && isProxyNetwork(network) && !tx.onNetwork('task', network.id).some(isAlive))
      tx.delete('network', network.id);
    return;
  }
  if (network === undefined) createNetwork(tx, allocation);
  else if (!isProxyNetwork(network)) throw nameTaken('network');
  if (proxy) return;
  if (tx.findByName('service', proxyName)) throw nameTaken('service');
  check(tx);
  ensureAccountKey(tx);
  tx.create('service', create(ServiceSchema, { id: newObjectId(), spec: nextSpec(settingsOf(tx)), specVersion: {} }));
}

const nameTaken = (kind: string): RpcError =>
  new RpcError(
    'AlreadyExists',
    `${skeinLabels.https.key} needs the name ${proxyName} for its proxy: remove the ${kind} of that name`,
  );

function createNetwork(tx: WriteTransaction, allocation: NetworkAllocationOptions): void {
  const labels = { [skeinLabels.httpsNetwork.key]: 'true', [skeinLabels.policyFrom.key]: proxyName };
  const isEncrypted = tx.list('service').some((service) => isBackend(service) && hasEncryptedNetwork(tx, service));
  const options: Record<string, string> = isEncrypted ? { [encryptedOption]: '' } : {};
  const spec = { annotations: { name: proxyName, labels }, driverConfig: { name: 'overlay', options } };
  const network = create(NetworkSchema, { id: newObjectId(), spec });
  const { pools, size } = addressPools(tx.list('cluster')[0]);
  const hasRoom = pools.some(({ prefix }) => prefix <= largePool);
  allocateNetwork(tx, network, { ...allocation, subnetSize: hasRoom ? Math.min(size, subnetSize) : size });
  tx.create('network', network);
}

/** The control reconciles with each request. This loop follows automatic rollbacks, the end of the last task, and upgrades of nodes. */
export const proxyKeeper = (reconcile: (tx: WriteTransaction) => void): LoopTask => ({
  name: 'HTTPS proxy',
  notice: (events) =>
    events.some(
      ({ table, object }) =>
        table === 'service' || table === 'node' || (table === 'task' && (object as Task).spec?.https),
    ),
  run: ({ store }) => void store.update(reconcile),
});
