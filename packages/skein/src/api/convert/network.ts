/**
 * swarmkit's Network as tasks show it (`NetworksAttachments`), and Docker's request to create a network → NetworkSpec.
 */
import { create } from '@bufbuild/protobuf';
import { NetworkAttachmentSchema, NetworkSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { type NetworkSpec, NetworkSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import { type IPAMConfig, IPAMConfigSchema, IPAMOptionsSchema } from '../../base/swarmkit/gen/types_pb.js';
import { always, type Field, field, type Member, optional, readOnly, struct, table } from './codec.ts';
import { annotations, driver, meta } from './common.ts';
import type { IpamConfig, NetworkCreateBody } from './node-network.ts';
import { flag, list, strings, text } from './values.ts';

const ipamConfig = table(IPAMConfigSchema, [
  field('Subnet', 'subnet', text),
  field('Range', 'range', text),
  field('Gateway', 'gateway', text),
]);

const ipam = table(IPAMOptionsSchema, [
  struct('Driver', 'driver', driver),
  field('Configs', 'configs', list(ipamConfig)),
]);

const networkSpec = table(NetworkSpecSchema, [
  annotations,
  optional('DriverConfiguration', 'driverConfig', driver),
  field('IPv6Enabled', 'ipv6Enabled', flag),
  field('Internal', 'internal', flag),
  field('Attachable', 'attachable', flag),
  field('Ingress', 'ingress', flag),
  optional('IPAMOptions', 'ipam', ipam),
  readOnly('ConfigFrom', ({ configFrom }: NetworkSpec) =>
    configFrom.case === 'network' ? { Network: configFrom.value } : undefined,
  ),
  readOnly('Scope', () => 'swarm'),
]);

const network = table(NetworkSchema, [
  always('ID', 'id', text),
  meta,
  struct('Spec', 'spec', networkSpec),
  struct('DriverState', 'driverState', driver),
  optional('IPAMOptions', 'ipam', ipam),
]);

/**
 * Docker shows one address for each attachment. Clients take the first or, like Traefik, the last one, and many servers
 * listen on IPv4 only. So IPv6 addresses have a member of their own.
 */
const addresses: Field<{ addresses: string[] }, Member<'Addresses' | 'IPv6Addresses', string[]>> = {
  encode: (message, json) => {
    const { ipv4, ipv6 } = Object.groupBy(message.addresses, (address) => (address.includes(':') ? 'ipv6' : 'ipv4'));
    if (message.addresses.length > 0) json.Addresses = ipv4 ?? ipv6;
    if (ipv6 !== undefined) json.IPv6Addresses = ipv6;
  },
  decode: field('Addresses', 'addresses', strings).decode,
};

/** A task's attachment to a network. */
export const networkAttachment = table(NetworkAttachmentSchema, [struct('Network', 'network', network), addresses]);

/** @returns the spec for the manager (convert.BasicNetworkCreateToGRPC). */
export function networkCreateToSpec(body: Omit<NetworkCreateBody, 'Scope' | 'ConfigOnly'>): NetworkSpec {
  return create(NetworkSpecSchema, {
    annotations: { name: body.Name, labels: { ...body.Labels } },
    driverConfig: { name: body.Driver, options: { ...body.Options } },
    ipv6Enabled: body.EnableIPv6,
    internal: body.Internal,
    attachable: body.Attachable,
    ingress: body.Ingress,
    ...(body.ConfigFrom?.Network && { configFrom: { case: 'network', value: body.ConfigFrom.Network } }),
    ipam: body.IPAM && {
      driver: { name: body.IPAM.Driver || 'default', options: { ...body.IPAM.Options } },
      configs: body.IPAM.Config.map(ipamConfigToSpec),
    },
  });
}

/** @returns the spec of one requested subnet. */
export function ipamConfigToSpec(config: IpamConfig): IPAMConfig {
  return create(IPAMConfigSchema, {
    subnet: config.Subnet,
    range: config.IPRange,
    gateway: config.Gateway,
    reserved: { ...config.AuxiliaryAddresses },
  });
}
