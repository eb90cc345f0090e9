import { create } from '@bufbuild/protobuf';
import { invalid, rpcInvalid } from '../../../base/index.ts';
import { NetworkSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { NetworkSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import type { IPAMConfig } from '../../../base/swarmkit/gen/types_pb.js';
import { contains, mtuOption, parseAddress, parseSubnet } from '../addresses/index.ts';
import { checkNetworkPolicy } from './policy.ts';

/** The largest IP packet (RFC 791). */
const largestMtu = 65_535;
/** The smallest MTU for IPv6 (RFC 8200 section 5). */
const smallestIpv6Mtu = 1280;
/** Outer Ethernet, IPv4, UDP and VXLAN headers (RFC 7348 section 5). */
const vxlanOverhead = 50;

/**
 * Rejects networks that no node could create. Docker accepts them, and then every task of the network fails. @throws
 * SkeinError in the words of those failures.
 */
export function checkNetworkOptions(spec: NetworkSpec): void {
  checkNetworkPolicy(create(NetworkSchema, { spec }));
  const options = spec.driverConfig?.options ?? {};
  const mtu = options[mtuOption];
  if (mtu !== undefined && !(/^\d+$/.test(mtu) && Number(mtu) <= largestMtu))
    throw invalid(`invalid MTU value: ${mtu}`);
  const least = smallestIpv6Mtu + vxlanOverhead;
  if (spec.ipv6Enabled && Number(mtu) > 0 && Number(mtu) < least)
    throw invalid(
      `network ${spec.annotations?.name}: IPv6 needs an MTU of ${smallestIpv6Mtu}, so ${mtuOption} must be ${least} or more`,
    );
  if (spec.ingress && (spec.ipam?.configs.length ?? 0) > 1)
    throw invalid('the ingress network has one subnet: give it a larger one');
}

/**
 * @throws RpcError for auxiliary addresses that are malformed, outside the subnet, duplicates, or equal to the gateway.
 */
export function checkReserved({ subnet, gateway, reserved }: IPAMConfig): void {
  const parsed = parseSubnet(subnet);
  // By default, the gateway is the subnet's first address.
  const taken = new Set([gateway === '' ? parsed && parsed.base + 1n : parseAddress(gateway)]);
  for (const text of Object.values(reserved)) {
    const address = parseAddress(text);
    if (address === undefined) throw rpcInvalid(`ipam configuration: invalid aux-address ${text}`);
    if (parsed && !contains(parsed, address))
      throw rpcInvalid(`ipam configuration: subnet ${subnet} does not contain aux-address ${text}`);
    if (taken.has(address))
      throw rpcInvalid(`ipam configuration: Address already in use: aux-address ${text} is the gateway or given twice`);
    taken.add(address);
  }
}
