import { clone, create, equals } from '@bufbuild/protobuf';
import { newObjectId, RpcError, rpcInvalid, SkeinError } from '../../../base/index.ts';
import { proxyPorts } from '../../../base/labels/index.ts';
import { type Service, ServiceSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { EndpointSpecSchema, type ServiceSpec, ServiceSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import type { PortConfig } from '../../../base/swarmkit/gen/types_pb.js';
import { allPorts, containerOf } from '../../spec/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import {
  attachmentConfigs,
  findIngress,
  isAddressOf,
  isIngressPort,
  publishesThroughIngress,
  virtualIpLabel,
  wantedVirtualIps,
} from '../addresses/index.ts';
import { planJob } from '../goals/cron/index.ts';
import { isProxy, reconcileProxy } from '../goals/https/proxy.ts';
import { isBackend } from '../goals/https/sites.ts';
import { replaceSpec, rollBack } from '../goals/working-spec.ts';
import { refusePlaintext } from '../members/data-path/shared-networks.ts';
import { keepStoredForm } from '../model/comparable-spec.ts';
import { isJob } from '../model/tasks.ts';
import { checkHttps, checkNewProxy, refuseRemovalOfProxy } from './https-labels.ts';
import { applyLabels } from './labels.ts';
import { find, get, startFrom } from './lookup.ts';
import type { ControlOptions } from './options.ts';
import { visibleSecret } from './payloads.ts';
import { checkServicePolicy } from './policy.ts';
import { checkServiceSpec } from './service-spec.ts';
import type { Control } from './types.ts';

type ServiceControl = Pick<Control, 'createService' | 'findService' | 'updateService' | 'removeService'>;

export function serviceControl({ store, localRoutes, quarantine, now = Date.now }: ControlOptions): ServiceControl {
  /** The proxy comes and goes in the same transaction, so its ports are never in doubt. */
  const write = <Result>(change: (tx: WriteTransaction) => Result): Result =>
    store.update((tx) => {
      const backends = () => tx.list('service').filter(isBackend).length;
      const before = backends();
      const result = change(tx);
      if (backends() !== before) reconcileProxy(tx, { localRoutes, quarantine }, checkNewProxy);
      return result;
    });
  return {
    createService: (spec, deploymentId = '') =>
      write((tx) => {
        const service = create(ServiceSchema, {
          id: newObjectId(),
          spec: accept(tx, spec),
          specVersion: {},
          deploymentId,
        });
        if (isJob(service)) planJob(tx, service, now());
        checkHttps(tx, service, undefined, now());
        checkAgainstOthers(tx, service);
        tx.create('service', service);
        return service;
      }),
    findService: (reference) => store.view((tx) => find(tx, 'service', reference)),
    updateService: (id, version, spec, { rollback, labels, deploymentId }) =>
      write((tx) => {
        const before = get(tx, 'service', id);
        const service = clone(ServiceSchema, before);
        startFrom(service, version);
        if (deploymentId) service.deploymentId = deploymentId;
        if (rollback === 'previous') rollBack(service, now(), labels);
        else replaceSpec(tx, service, accept(tx, spec, service.spec), version, now());
        if (isJob(service)) planJob(tx, service, now(), { before, isRollback: rollback === 'previous' });
        checkHttps(tx, service, before, now());
        checkAgainstOthers(tx, service, before);
        tx.update('service', service);
        return service;
      }),
    removeService: (id) =>
      write((tx) => {
        if (isProxy(get(tx, 'service', id))) refuseRemovalOfProxy(tx);
        tx.delete('service', id);
      }),
  };
}

/** Checks a spec. @returns it as it is stored, with networks by ID. */
function accept(tx: ReadTransaction, given: ServiceSpec, stored?: ServiceSpec): ServiceSpec {
  checkServiceSpec(given);
  const spec = clone(ServiceSpecSchema, given);
  for (const config of [...(spec.task?.networks ?? []), ...spec.networks]) {
    const network = tx.get('network', config.target) ?? tx.findByName('network', config.target);
    // dockerd looks up networks before it asks the manager, and answers 500.
    if (!network) throw new SkeinError('Unknown', `network ${config.target} not found`);
    if (network.spec?.ingress)
      throw rpcInvalid(
        `Service cannot be explicitly attached to the ingress network "${network.spec.annotations?.name}"`,
      );
    config.target = network.id;
  }
  keepStoredForm(spec.task, stored?.task);
  applyLabels(spec, stored);
  const nameOf = ({ target }: { target: string }) => tx.get('network', target)?.spec?.annotations?.name;
  checkHostNetwork(spec, new Set(attachmentConfigs(spec).map(nameOf)));
  return spec;
}

/**
 * A task in the host's network has no other, not even the one of the routing mesh. Differs from dockerd, which accepts the
 * service and rejects its tasks with the same words.
 */
export function checkHostNetwork(spec: ServiceSpec, names: ReadonlySet<string | undefined>): void {
  if (!names.has('host')) return;
  const reason = 'container cannot be disconnected from host network or connected to host network';
  if (names.size > 1) throw rpcInvalid(`${reason}: use "host" alone or leave it out`);
  if (allPorts(spec.endpoint).some(isIngressPort)) throw rpcInvalid(`${reason}: publish ports with mode=host`);
  const [scoped] = spec.endpoint?.scopedPorts ?? [];
  if (scoped)
    throw rpcInvalid(
      `port ${scoped.targetPort} cannot be limited to addresses or nodes in the network "host", where the program opens it itself: let the program listen on the address, and publish the port without one`,
    );
}

function checkAgainstOthers(tx: ReadTransaction, service: Service, before?: Service): void {
  const noEndpoint = create(EndpointSpecSchema);
  const endpoint = service.spec?.endpoint ?? noEndpoint;
  if (!before || !equals(EndpointSpecSchema, endpoint, before.spec?.endpoint ?? noEndpoint))
    checkPorts(service, tx.list('service'));
  checkReferencedObjects(tx, service);
  checkNetworks(tx, service);
  checkServicePolicy(tx, service, before);
  if (publishesThroughIngress(service) && !findIngress(tx))
    throw new RpcError('FailedPrecondition', 'service needs ingress network, but no ingress network is present');
  // Last, so that no network becomes encrypted for a request that fails otherwise.
  refusePlaintext(tx, service, before);
}

/** A rollback can refer to a removed network. Requested virtual IPs must belong to one of the service's networks. */
function checkNetworks(tx: ReadTransaction, { spec }: Service): void {
  const networks = attachmentConfigs(spec).map(({ target }) => {
    const network = tx.get('network', target);
    if (!network) throw new RpcError('FailedPrecondition', `network ${target} not found`);
    return network;
  });
  for (const address of wantedVirtualIps(spec))
    if (!networks.some((network) => isAddressOf(network, address)))
      throw rpcInvalid(`label ${virtualIpLabel}: ${address} is not in any of the service's networks`);
}

/** An ingress port belongs to one service. Host ports may be shared, because the scheduler keeps them apart. */
export function checkPorts(service: Service, others: readonly Service[]): void {
  const wanted = allPorts(service.spec?.endpoint).filter(({ publishedPort }) => publishedPort !== 0);
  const keyOf = ({ protocol, publishedPort }: PortConfig) => `${protocol}/${publishedPort}`;
  const byKey = new Map(wanted.map((port) => [keyOf(port), port]));
  for (const other of others) {
    if (other.id === service.id) continue;
    for (const held of [...allPorts(other.spec?.endpoint), ...allPorts(other.endpoint)]) {
      // `checkClaims` knows whether the proxy keeps these ports.
      if (isProxy(other) && proxyPorts.includes(held.publishedPort)) continue;
      const clash = byKey.get(keyOf(held));
      if (clash && (isIngressPort(clash) || isIngressPort(held)))
        throw rpcInvalid(
          `port '${clash.publishedPort}' is already in use by service '${other.spec?.annotations?.name}' (${other.id}) as ${
            isIngressPort(held) ? 'an ingress port' : 'a host-published port'
          }`,
        );
    }
  }
}

function checkReferencedObjects(tx: ReadTransaction, service: Service): void {
  const { secrets = [], configs = [] } = containerOf(service.spec) ?? {};
  refuseMissing(
    'secret',
    secrets.flatMap(({ secretId, secretName }) =>
      visibleSecret(tx, secretId)?.spec?.annotations?.name === secretName ? [] : [secretName],
    ),
  );
  refuseMissing(
    'config',
    configs.flatMap(({ configId, configName }) =>
      tx.get('config', configId)?.spec?.annotations?.name === configName ? [] : [configName],
    ),
  );
}

function refuseMissing(kind: 'secret' | 'config', names: readonly string[]): void {
  if (names.length > 0) throw rpcInvalid(`${kind}${names.length > 1 ? 's' : ''} not found: ${names.join(', ')}`);
}
