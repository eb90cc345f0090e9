/** The VPN of a lab: one process that passes IP packets between a TUN device on each host. Nothing is encrypted. */
import { read, writeSync } from 'node:fs';
import { promisify } from 'node:util';
import { formatAddress, NetworkNamespace, openTun } from '@skein/netlink';
import { ignoring } from '../base/index.ts';

export const tunnelLink = 'tun0';
/** RFC 791. */
const largestPacket = 65_535;
const destinationField = [16, 20] as const;

/**
 * Runs until the process is killed. Each device needs a thread of libuv's pool.
 * @param members `ADDRESS=NAMESPACE` for each host. The first one gets the packets for all other addresses.
 */
export async function runVpn(members: readonly string[]): Promise<void> {
  const devices = new Map(
    members.map((member) => {
      const [address = '', path = ''] = member.split('=');
      using namespace = NetworkNamespace.open(path);
      return [address, openTun(namespace, tunnelLink)];
    }),
  );
  const [gateway] = devices.values();
  const forward = async (device: number): Promise<never> => {
    const packet = Buffer.alloc(largestPacket);
    for (;;) {
      const { bytesRead } = await promisify(read)(device, packet, 0, packet.length, null);
      const isIpv4 = packet.readUInt8() >> 4 === 4;
      const target = devices.get(formatAddress(packet.subarray(...destinationField))) ?? gateway;
      if (isIpv4 && target !== undefined && target !== device) deliver(target, packet.subarray(0, bytesRead));
    }
  };
  await Promise.all([...devices.values()].map(forward));
}

function deliver(device: number, packet: Uint8Array): void {
  // If the link is down, the packet is lost.
  ignoring(['EIO'], () => writeSync(device, packet));
}
