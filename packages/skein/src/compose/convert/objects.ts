/** Converts a stack's networks, secrets and configs to requests of the API. */

import { CommandError } from '../../base/command-error.ts';
import { networkNameLabel } from '../../base/containers/compose-labels.ts';
import type { DataSpec, IpamConfig, NetworkCreate } from '../../base/engine-api/index.ts';
import { readBytes } from '../../base/input/files.ts';
import { type InputLimit, inputLimits } from '../../base/input/limited.ts';
import type { ComposeFile, ComposeFileObject, ComposeNetwork } from '../read/schema.ts';
import { present, scoped, stackLabels, swarmName } from './scope.ts';

/** Networks that exist on every node. They are never created and do not support aliases. */
const predefinedNetworks = new Set(['bridge', 'host', 'none', 'default']);

/** @returns whether users can create a network with this name. */
export function isUserDefined(network: string): boolean {
  return !predefinedNetworks.has(network) && !network.startsWith('container:');
}

/** The network of services that do not name one. */
export const defaultNetwork = 'default';

/** @returns the keys of all networks that services use, in the order of the services. */
export function usedNetworks({ services }: ComposeFile): string[] {
  const keys = Object.values(services).flatMap(({ networks = {} }) => {
    const own = Object.keys(networks);
    return own.length > 0 ? own : [defaultNetwork];
  });
  return [...new Set(keys)];
}

/** @returns the swarm-wide name of a stack's network. */
export function networkName(stack: string, key: string, network: ComposeNetwork | undefined): string {
  return swarmName(writtenName(stack, key, network));
}

const writtenName = (stack: string, key: string, network: ComposeNetwork | undefined): string =>
  network?.name ?? scoped(stack, key);

/** @returns the body of POST /networks/create. */
export function networkRequest(stack: string, key: string, network: ComposeNetwork = {}): NetworkCreate {
  const { driver, config = [] } = network.ipam ?? {};
  const subnets = config.map(
    ({ subnet, ip_range, gateway, aux_addresses }): IpamConfig =>
      present({ Subnet: subnet, IPRange: ip_range, Gateway: gateway, AuxiliaryAddresses: aux_addresses }),
  );
  const [Name, written] = [networkName(stack, key, network), writtenName(stack, key, network)];
  return present({
    Name,
    Driver: network.driver || 'overlay',
    Options: network.driver_opts,
    Labels: stackLabels(stack, { ...network.labels, ...(Name !== written && { [networkNameLabel]: written }) }),
    Internal: network.internal || undefined,
    Attachable: network.attachable || undefined,
    EnableIPv4: network.enable_ipv4,
    EnableIPv6: network.enable_ipv6,
    IPAM: driver || subnets.length > 0 ? present({ Driver: driver, Config: subnets }) : undefined,
  });
}

/** @returns the spec of a secret or config, with the data from its file. */
export function fileSpec(kind: 'secret' | 'config', stack: string, key: string, item: ComposeFileObject): DataSpec {
  return present({
    Name: item.name ?? scoped(stack, key),
    Labels: stackLabels(stack, item.labels),
    Data: item.driver ? undefined : dataOf(key, item, inputLimits[kind]),
    Driver: item.driver ? present({ Name: item.driver, Options: item.driver_opts }) : undefined,
    Templating: item.template_driver ? { Name: item.template_driver } : undefined,
  });
}

/** A swarm refuses empty data, but Compose mounts an empty file. @returns a spec with a template that gives one. */
export const asEmptyFile = (spec: DataSpec): DataSpec => ({
  ...spec,
  Data: Buffer.from('{{""}}').toString('base64'),
  Templating: { Name: 'golang' },
});

export const isEmptyFile = ({ Data, Driver }: DataSpec): boolean => Data === undefined && Driver === undefined;

/** @returns the data in base64. */
export function dataOf(
  key: string,
  { file, content, environment, data }: ComposeFileObject,
  limit: InputLimit,
): string {
  if (data) return data.toString('base64');
  if (content !== undefined) return Buffer.from(content).toString('base64');
  if (environment !== undefined) throw new CommandError(`${key}: set the variable ${environment}, which has its value`);
  if (file === undefined) throw new CommandError(`${key}: specify file, content, environment or external`);
  return readBytes(file, limit).toString('base64');
}
