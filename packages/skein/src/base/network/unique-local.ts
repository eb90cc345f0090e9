/** Unique local IPv6 subnets (RFC 4193) for networks that were created without a subnet. */
import { createHash } from 'node:crypto';

/** RFC 4193 section 3.1: `fd`, 5 bytes for the site, 2 bytes for the subnet. */
const siteBytes = 5;
const subnetPrefix = 64;
/** Subnets per site. */
const subnetCount = 2 ** 16;

/**
 * @param site determines the 40 bits of the site's prefix, so that two sites can be connected later without a conflict.
 * @param subnet determines the 16 bits of the first subnet.
 * @yields that /64, then the ones after it.
 */
export function* uniqueLocalSubnets(site: string, subnet: string): Generator<string> {
  const prefix = hash(site).subarray(0, siteBytes).toString('hex');
  const first = hash(subnet).readUInt16BE();
  for (let step = 0; step < subnetCount; step++) {
    const number = ((first + step) % subnetCount).toString(16).padStart(4, '0');
    const groups = `fd${prefix}${number}`.match(/.{4}/g) ?? [];
    yield `${groups.join(':')}::/${subnetPrefix}`;
  }
}

function hash(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
