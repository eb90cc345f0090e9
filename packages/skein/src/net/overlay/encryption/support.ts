import { type Family, hasCode, NetlinkError, type NetworkNamespace, Xfrm } from '@skein/netlink';
import { stateOf } from './associations.ts';

/** Reserved (RFC 4303 section 2.1), so that no other program's association has it. */
const testSpi = 255;
const testKey = { key: new Uint8Array(16), lamportTime: 0n };
const loopback: Readonly<Record<Family, string>> = { ipv4: '127.0.0.1', ipv6: '::1' };
const espModule: Readonly<Record<Family, string>> = { ipv4: 'esp4', ipv6: 'esp6' };

/**
 * Adds a security association with this host itself and deletes it, so that the kernel loads its modules.
 * @param family that of the VTEPs.
 * @returns the kernel module that is missing. Undefined if the kernel can encrypt.
 */
export function missingModule(host: NetworkNamespace, family: Family): string | undefined {
  const address = loopback[family];
  const test = { ...stateOf(address, address, testKey), spi: testSpi };
  try {
    using xfrm = Xfrm.open(host);
    xfrm.deleteState(test);
    xfrm.addState(test);
    xfrm.deleteState(test);
    return undefined;
  } catch (error) {
    if (hasCode(error, 'EPROTONOSUPPORT')) return error instanceof NetlinkError ? espModule[family] : 'xfrm_user';
    // It does not know the algorithm.
    if (hasCode(error, 'ENOSYS')) return 'gcm';
    throw error;
  }
}
