import { clone, create } from '@bufbuild/protobuf';
import { newObjectId, RpcError, rpcInvalid, SkeinError } from '../../../base/index.ts';
import { proxyName, skeinLabels } from '../../../base/labels/index.ts';
import { type Network, NetworkSchema, type Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { type NetworkSpec, NetworkSpecSchema, type TaskSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import type { IPAMConfig } from '../../../base/swarmkit/gen/types_pb.js';
import { networkLabelProblems } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import {
  allocateNetwork,
  attachmentConfigs,
  contains,
  defaultIpamDriver,
  findIngress,
  growNetwork,
  isPredefined,
  isProxyNetwork,
  networkName,
  parseAddress,
  parseSubnet,
  predefinedLabel,
  publishesThroughIngress,
} from '../addresses/index.ts';
import { isAlive, isWanted } from '../model/tasks.ts';
import { find, get } from './lookup.ts';
import { checkName } from './names.ts';
import { checkNetworkOptions, checkReserved } from './network-options.ts';
import type { ControlOptions } from './options.ts';
import type { Control } from './types.ts';

/** Names that Docker reserves for each host's own networks (moby runconfig: IsPreDefinedNetwork). */
const reservedNames: ReadonlySet<string> = new Set(['bridge', 'host', 'none', 'default']);
/** Drivers whose networks each node creates by itself. */
const nodeDrivers: ReadonlySet<string> = new Set(['bridge', 'ipvlan', 'macvlan']);

export function networkControl({
  store,
  logger,
  localRoutes,
  quarantine,
}: ControlOptions): Pick<Control, 'createNetwork' | 'findNetwork' | 'growNetwork' | 'setAttachable' | 'removeNetwork'> {
  const warn = (message: string) => logger.warn(message);
  return {
    createNetwork: (spec) =>
      store.update((tx) => {
        checkNetworkSpec(tx, spec);
        const network = create(NetworkSchema, { id: newObjectId(), spec: clone(NetworkSpecSchema, spec) });
        allocateNetwork(tx, network, { localRoutes, quarantine, warn });
        tx.create('network', network);
        return network;
      }),
    growNetwork: (id, subnets) =>
      store.update((tx) => {
        for (const config of subnets) checkIpamConfig(config);
        return growNetwork(tx, get(tx, 'network', id), subnets, { localRoutes, quarantine, warn });
      }),
    setAttachable: (id, attachable) =>
      store.update((tx) => {
        const network = clone(NetworkSchema, get(tx, 'network', id));
        checkAttachable(tx, network, attachable);
        if (network.spec) network.spec.attachable = attachable;
        tx.update('network', network);
      }),
    findNetwork: (reference) => store.view((tx) => find(tx, 'network', reference)),
    removeNetwork: (id) =>
      store.update((tx) => {
        checkRemoval(tx, get(tx, 'network', id));
        tx.delete('network', id);
      }),
  };
}

/** Only the managers enforce this setting, so the nodes need not hear of a change. */
function checkAttachable(tx: ReadTransaction, network: Network, attachable: boolean): void {
  const name = networkName(network);
  if (network.spec?.ingress || isProxyNetwork(network) || network.spec?.annotations?.labels[predefinedLabel])
    throw rpcInvalid(`network ${name} belongs to the swarm, and cannot change`);
  const attached = tx
    .list('task')
    .filter((task) => isWanted(task) && isAlive(task))
    .find(({ spec }) => spec?.runtime.case === 'attachment' && isOn(spec, network.id));
  if (attachable || attached?.spec?.runtime.case !== 'attachment') return;
  throw new RpcError(
    'FailedPrecondition',
    `network ${name} has to stay attachable while container ${attached.spec.runtime.value.containerId.slice(0, 12)} is on it: disconnect that first`,
  );
}

const isOn = (spec: TaskSpec | undefined, id: string): boolean =>
  spec?.networks.some(({ target }) => target === id) ?? false;

function checkNetworkSpec(tx: ReadTransaction, spec: NetworkSpec): void {
  if (spec.attachable && spec.ingress) throw rpcInvalid('ingress network cannot be attachable');
  const name = checkName(spec.annotations);
  if (reservedNames.has(name))
    throw new SkeinError('PermissionDenied', `${name} is a pre-defined network and cannot be created`);
  if (name === proxyName) throw rpcInvalid(`the name ${name} is reserved for the HTTPS proxy: choose another one`);
  if (spec.annotations?.labels[skeinLabels.httpsNetwork.key] !== undefined)
    throw rpcInvalid(`only the network of the HTTPS proxy has the label ${skeinLabels.httpsNetwork.key}: remove it`);
  if (spec.annotations?.labels[predefinedLabel] !== undefined)
    throw new RpcError(
      'PermissionDenied',
      `label ${predefinedLabel} is for internally created predefined networks and cannot be applied by users`,
    );
  if (tx.findByName('network', name)) throw new SkeinError('AlreadyExists', `network with name ${name} already exists`);
  checkNetworkSettings(spec);
  const ingress = spec.ingress ? findIngress(tx) : undefined;
  if (ingress) throw new RpcError('AlreadyExists', `ingress network (${ingress.id}) is already present`);
}

/** Checks a network spec without looking at other objects. @throws SkeinError */
export function checkNetworkSettings(spec: NetworkSpec): void {
  const name = spec.annotations?.name;
  checkDriver(spec);
  checkNetworkOptions(spec);
  const [problem] = networkLabelProblems(spec);
  if (problem !== undefined) throw rpcInvalid(problem);
  if (spec.ipv6Enabled && spec.ingress)
    throw new RpcError('Unimplemented', `network ${name}: the ingress network has IPv4 only; leave --ipv6 out`);
  const ipamDriver = spec.ipam?.driver?.name || defaultIpamDriver;
  if (ipamDriver !== defaultIpamDriver) throw new SkeinError('NotFound', `plugin "${ipamDriver}" not found`);
  for (const config of spec.ipam?.configs ?? []) checkIpamConfig(config);
}

function checkIpamConfig(config: IPAMConfig): void {
  checkAddresses(config);
  checkReserved(config);
}

function checkDriver(spec: NetworkSpec): void {
  const driver = spec.driverConfig?.name || 'overlay';
  if (driver === 'overlay') {
    if (spec.configFrom.case !== undefined)
      throw rpcInvalid('overlay networks take no settings from config-only networks');
    return;
  }
  if (!nodeDrivers.has(driver)) throw new SkeinError('NotFound', `plugin "${driver}" not found`);
  const name = spec.annotations?.name;
  if (spec.ingress) throw new SkeinError('PermissionDenied', 'Ingress network can only be global scope network');
  if (driver !== 'bridge' && spec.configFrom.case === undefined)
    throw rpcInvalid(
      `network ${name}: all nodes would give out the same addresses: create a --config-only network with an --ip-range of its own on each node, and use --config-from`,
    );
}

function checkAddresses({ subnet, range, gateway }: IPAMConfig): void {
  if (subnet === '') return; // Chosen by the allocator.
  const parsed = parseSubnet(subnet);
  // dockerd checks this itself, before it asks the manager.
  if (!parsed) throw new SkeinError('Unknown', `Invalid subnet ${subnet} : invalid CIDR address: ${subnet}`);
  if (range !== '') {
    const parsedRange = parseSubnet(range);
    if (!parsedRange) throw rpcInvalid(`ipam configuration: invalid range ${range}`);
    if (!contains(parsed, parsedRange.base) || parsedRange.prefix < parsed.prefix)
      throw rpcInvalid(`ipam configuration: subnet ${subnet} does not contain range ${range}`);
  }
  if (gateway === '') return;
  const address = parseAddress(gateway);
  if (address === undefined) throw rpcInvalid(`ipam configuration: invalid gateway ${gateway}`);
  if (!contains(parsed, address))
    throw rpcInvalid(`ipam configuration: subnet ${subnet} does not contain gateway ${gateway}`);
}

/** A network can be removed when no service and no wanted task uses it. Stopping tasks keep its addresses in use. */
function checkRemoval(tx: ReadTransaction, network: Network): void {
  const { id } = network;
  if (isPredefined(network))
    throw new RpcError(
      'FailedPrecondition',
      `network ${id} (${networkName(network)}) is a swarm predefined network and cannot be removed`,
    );
  for (const service of tx.list('service')) {
    if (network.spec?.ingress && publishesThroughIngress(service))
      throw new RpcError(
        'FailedPrecondition',
        `ingress network cannot be removed because service ${service.id} depends on it`,
      );
    const isOnProxyNetwork = service.spec?.task?.https && isProxyNetwork(network);
    if (isOnProxyNetwork || attachmentConfigs(service.spec).some(({ target }) => target === id))
      throw new RpcError('FailedPrecondition', `network ${id} is in use by service ${service.id}`);
  }
  // Tasks of a removed service will go soon. Clients remove its networks right after it.
  const isStaying = ({ serviceId }: Task): boolean => serviceId === '' || tx.get('service', serviceId) !== undefined;
  const task = tx
    .list('task')
    .filter((candidate) => isWanted(candidate) && isAlive(candidate) && isStaying(candidate))
    .find((candidate) => isOn(candidate.spec, id));
  if (task) throw new RpcError('FailedPrecondition', `network ${id} is in use by task ${task.id}`);
}
