/** Creates the local networks of one engine in the other. */
import type { NetworkCreate } from '../../base/engine-api/index.ts';
import type { Engine } from './engine.ts';
import type { Network } from './inventory.ts';

export const gatewayName = 'docker_gwbridge';
export const predefinedNetworks: readonly string[] = ['bridge', 'host', 'none'];

/** @returns the networks that can be created. Config-only ones come first, because others refer to them. */
export const userNetworks = (networks: readonly Network[]): Network[] =>
  networks.filter(({ Name }) => Name !== 'bridge').sort((a, b) => Number(b.ConfigOnly) - Number(a.ConfigOnly));

/** @returns the names of the networks' bridges in the host's namespace. */
export const bridgeNames = (networks: readonly Pick<Network, 'Id' | 'Driver' | 'Options'>[]): string[] =>
  networks
    .filter(({ Driver }) => Driver === 'bridge')
    .map(({ Id, Options }) => Options['com.docker.network.bridge.name'] || `br-${Id.slice(0, 12)}`);

export const subnetsOf = ({ IPAM }: Network): string => IPAM.Config.map(({ Subnet }) => Subnet).join(', ');

/** @returns the body of POST /networks/create. It names the subnets, so that addresses stay. */
export function networkRequest(network: Network): NetworkCreate {
  const { Name, Driver, Internal, Attachable, ConfigOnly, ConfigFrom, IPAM, Options, Labels } = network;
  const own = { Name, CheckDuplicate: true, ...(ConfigOnly ? { ConfigOnly } : { Driver, Internal, Attachable }) };
  if (ConfigFrom?.Network) return { ...own, ConfigFrom };
  // dockerd 20.10 shows an IPv6 gateway with a prefix length, and rejects it in a request.
  const Config = IPAM.Config.map((subnet) => ({ ...subnet, Gateway: subnet.Gateway.replace(/\/\d+$/, '') }));
  const { EnableIPv4, EnableIPv6 } = network;
  return { ...own, EnableIPv4, EnableIPv6, IPAM: { ...IPAM, Config }, Options, Labels };
}

/** @returns the new network's ID. */
export const createNetwork = (engine: Engine, network: Network): Promise<string> =>
  engine.create('/networks/create', { body: networkRequest(network) });
