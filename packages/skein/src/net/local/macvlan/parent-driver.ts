/**
 * The drivers macvlan and ipvlan: each container has an interface on a link of the host, and is a host of its own on that
 * Ethernet. Its packets do not pass the host's IP stack. So there are no published ports, and the host itself cannot reach
 * the containers.
 */
import { errnoName, type LinkSpec, NetlinkError, type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { invalid, SkeinError } from '../../../base/index.ts';
import { configureInterface, linkAlias, macOfAddress } from '../../links/index.ts';
import { mtuOf } from '../bridge/options.ts';
import { gatewayOf } from '../node/gateways.ts';
import type { EndpointPlace, NodeDriver, NodeEndpoint, NodeNetwork, NodeNetworkCreate } from '../node/types.ts';
import { checkParentOptions, ipvlanSettings, macvlanMode, type ParentDriverName } from './options.ts';
import { ensureParent, removeParent } from './parent-link.ts';

/** Docker's prefixes of dummy links, followed by the start of the network's ID. */
const dummyPrefix = { macvlan: 'dm-', ipvlan: 'di-' } as const;
const dummyIdLength = 12;

export class ParentDriver implements NodeDriver {
  readonly #host: NetworkNamespace;
  readonly #name: ParentDriverName;

  constructor(host: NetworkNamespace, name: ParentDriverName) {
    this.#host = host;
    this.#name = name;
  }

  check({ options }: NodeNetworkCreate, id: string, others: readonly NodeNetwork[]): string {
    checkParentOptions(options);
    const mode = this.#name === 'macvlan' ? macvlanMode(options) : ipvlanSettings(options).mode;
    if (options.parent === 'lo') {
      throw invalid(`loopback interface is not a valid ${this.#name} parent link`);
    }
    const parent = options.parent || `${dummyPrefix[this.#name]}${id.slice(0, dummyIdLength)}`;
    for (const other of others.filter(({ link, driver }) => link === parent && driver !== 'bridge')) {
      this.#refuseSharing(parent, mode === 'passthru', other);
    }
    return parent;
  }

  ensure({ link, options }: NodeNetwork): void {
    ensureParent(this.#host, link, Boolean(options.parent));
  }

  remove({ link }: NodeNetwork, others: readonly NodeNetwork[]): void {
    if (!others.some((other) => other.link === link)) removeParent(this.#host, link);
  }

  macOf(network: NodeNetwork, address: string, wanted: string): string {
    if (this.#name === 'macvlan') {
      if (wanted !== '' || macvlanMode(network.options) !== 'passthru') return wanted || macOfAddress(address);
      return ensureParent(this.#host, network.link, Boolean(network.options.parent)).mac ?? '';
    }
    if (wanted === '') return '';
    const why = "containers on an ipvlan network have their parent's MAC address: leave out --mac-address";
    throw invalid(`invalid MAC address ${wanted}: ${why}`);
  }

  attach(container: NetworkNamespace, network: NodeNetwork, endpoint: NodeEndpoint, place: EndpointPlace): void {
    const { interfaceName, isWayOut, owner } = place;
    using inside = RouteSocket.open(container);
    this.#removeHalfMade(inside);
    const alias = linkAlias(network.id, owner);
    const present = inside.links.get(interfaceName);
    const isOurs = present?.alias === alias && present.kind === this.#name;
    if (present !== undefined && !isOurs) inside.links.delete(present.index);
    const link = isOurs ? present : this.#create(container, network, interfaceName, alias);
    if (endpoint.mac !== '' && link.mac !== endpoint.mac) inside.links.set(link.index, { mac: endpoint.mac });
    configureInterface(container, inside, link.index, {
      interfaceName,
      address: endpoint.address,
      ipv6Address: endpoint.ipv6Address,
      gateway: isWayOut.ipv4 ? gatewayOf(network, 'ipv4') : undefined,
      ipv6Gateway: isWayOut.ipv6 ? gatewayOf(network, 'ipv6') : undefined,
    });
  }

  /**
   * Removes links that a killed daemon created and did not mark or rename yet. One of them would keep a parent in mode
   * passthru. Links that the container itself created have their parent in its namespace.
   */
  #removeHalfMade(inside: RouteSocket): void {
    for (const { index, kind, alias, up, linkNetnsid } of inside.links.list()) {
      const isHalfMade = kind === this.#name && alias === undefined && !up && linkNetnsid !== undefined;
      if (isHalfMade) inside.links.delete(index);
    }
  }

  #create(container: NetworkNamespace, { name: network, link, options }: NodeNetwork, name: string, alias: string) {
    const parent = ensureParent(this.#host, link, Boolean(options.parent));
    const mtu = mtuOf(options);
    if (mtu !== undefined && mtu > parent.mtu) {
      const why = `its MTU is ${mtu}, and that of ${link} is ${parent.mtu}`;
      throw new SkeinError('FailedPrecondition', `cannot connect a container to network ${network}: ${why}`);
    }
    const common = { name, alias, parent: parent.index, namespace: container, mtu };
    const spec: LinkSpec =
      this.#name === 'macvlan'
        ? { ...common, kind: 'macvlan', mode: macvlanMode(options) }
        : { ...common, kind: 'ipvlan', ...ipvlanSettings(options) };
    using outside = RouteSocket.open(this.#host);
    try {
      return outside.links.create(spec);
    } catch (cause) {
      if (!(cause instanceof NetlinkError)) throw cause;
      const why = cause.extendedAck ?? hints[cause.code] ?? errnoName(cause.errno);
      throw new SkeinError('Unknown', `failed to create the ${this.#name} port on ${link}: ${why}`, { cause });
    }
  }

  /** @throws SkeinError in Docker's words if the networks cannot be on the same link. */
  #refuseSharing(parent: string, isExclusive: boolean, { id, name, driver, options }: NodeNetwork): void {
    const refuse = (text: string): never => {
      throw new SkeinError('Unknown', text);
    };
    if (driver !== this.#name) {
      refuse(`${driver} network ${name} uses ${parent}, and macvlan and ipvlan cannot share a parent interface`);
    }
    if (driver === 'ipvlan') refuse(`network ${name} is already using parent interface ${parent}`);
    if (isExclusive) {
      refuse(`cannot use mode passthru, macvlan network ${id} is already using parent interface ${parent}`);
    }
    if (macvlanMode(options) === 'passthru') {
      refuse(`macvlan network ${id} is already using parent interface ${parent} in mode passthru`);
    }
  }
}

const hints: Readonly<Record<string, string>> = {
  EOPNOTSUPP: 'this kernel has no such links',
  EBUSY: 'another program uses the parent interface for links of another kind',
  EINVAL: 'the parent interface is not Ethernet, or accepts no further link in this mode',
};
