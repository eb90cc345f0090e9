/**
 * The networks of the routing mesh and of the HTTPS proxy, which services share without naming them. Each becomes encrypted for
 * the first service on it that has an encrypted network, and stays so.
 */
import { clone, create } from '@bufbuild/protobuf';
import { SkeinError } from '../../../../base/index.ts';
import { proxyName } from '../../../../base/labels/index.ts';
import { type Network, NetworkSchema, type Service } from '../../../../base/swarmkit/gen/objects_pb.js';
import { DriverSchema } from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../../store/index.ts';
import {
  attachmentConfigs,
  findIngress,
  isOverlay,
  isProxyNetwork,
  networkName,
  publishesThroughIngress,
} from '../../addresses/index.ts';
import { staysInWireguard } from './paths.ts';

/** As in Docker, its value does not count. */
export const encryptedOption = 'encrypted';

export const isEncrypted = ({ driverState }: Network): boolean => encryptedOption in (driverState?.options ?? {});

export function sharedNetworks(tx: ReadTransaction): Network[] {
  const proxy = tx.findByName('network', proxyName);
  return [findIngress(tx) ?? [], proxy && isProxyNetwork(proxy) ? proxy : []].flat();
}

export const hasEncryptedNetwork = (tx: ReadTransaction, { spec }: Service): boolean =>
  attachmentConfigs(spec).some(({ target }) => {
    const network = tx.get('network', target);
    return network !== undefined && isOverlay(network) && isEncrypted(network);
  });

/** @returns the shared networks without ESP that carry the traffic of a service with an encrypted network. */
export function exposingNetworks(tx: ReadTransaction, services: readonly Service[]): Network[] {
  const guarded = services.filter((service) => hasEncryptedNetwork(tx, service));
  const carries =
    ({ spec }: Network) =>
    (service: Service) =>
      spec?.ingress ? publishesThroughIngress(service) : Boolean(service.spec?.task?.https);
  return guarded.length === 0
    ? []
    : sharedNetworks(tx).filter((each) => !isEncrypted(each) && guarded.some(carries(each)));
}

/** The request can succeed after `Control.encryptNetworks`. */
export class PlaintextNetworks extends SkeinError {
  readonly networkIds: readonly string[];

  constructor(service: Service, networks: readonly Network[]) {
    const names = networks.map(networkName).join(' and ');
    super(
      'FailedPrecondition',
      `service ${service.spec?.annotations?.name} has an encrypted network, but its traffic would cross hosts in plaintext on ${names}`,
    );
    this.networkIds = networks.map(({ id }) => id);
  }
}

/**
 * A service that dockerd or an earlier release has accepted can still be updated.
 * @throws PlaintextNetworks
 */
export function refusePlaintext(tx: ReadTransaction, service: Service, before: Service | undefined): void {
  if (staysInWireguard(tx)) return;
  const known = before ? exposingNetworks(tx, [before]).map(({ id }) => id) : [];
  const networks = exposingNetworks(tx, [service]).filter(({ id }) => !known.includes(id));
  if (networks.length > 0) throw new PlaintextNetworks(service, networks);
}

/** Gives networks the option, as if they were created with it. A dockerd that joins later reads its node's copy. */
export function markEncrypted(tx: WriteTransaction, networkIds: readonly string[]): void {
  for (const stored of networkIds.flatMap((id) => tx.get('network', id) ?? [])) {
    const network = clone(NetworkSchema, stored);
    if (network.spec) network.spec.driverConfig ??= create(DriverSchema);
    for (const driver of [network.spec?.driverConfig, network.driverState])
      if (driver) driver.options[encryptedOption] = '';
    tx.update('network', network);
    for (const node of tx.onNetwork('node', network.id)) {
      const attachments = node.attachments.map((each) =>
        each.network?.id === network.id ? { ...each, network } : each,
      );
      tx.update('node', { ...node, attachments });
    }
  }
}
