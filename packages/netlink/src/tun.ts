/** TUN devices, whose IP packets a program reads and writes (linux/Documentation/networking/tuntap.rst). */
import { openSync } from 'node:fs';
import { closeOnError, ioctl } from './kernel/libc.ts';
import type { NetworkNamespace } from './namespace.ts';

/** linux/if_tun.h */
const TUNSETIFF = 0x400454ca;
const IFF_TUN = 0x0001;
const IFF_NO_PI = 0x1000;
/** struct ifreq: the name, then the flags. */
const IFNAMSIZ = 16;
const requestSize = 40;

/**
 * Creates a TUN device, which exists until the descriptor is closed. Each read or write is one IP packet.
 * @returns the descriptor. The caller closes it.
 */
export function openTun(namespace: NetworkNamespace, name: string): number {
  const descriptor = namespace.run(() => openSync('/dev/net/tun', 'r+'));
  const request = Buffer.alloc(requestSize);
  request.write(name, 0, IFNAMSIZ - 1);
  request.writeUInt16LE(IFF_TUN | IFF_NO_PI, IFNAMSIZ);
  return closeOnError(descriptor, () => {
    ioctl(descriptor, TUNSETIFF, request, `create the TUN device ${name}`);
    return descriptor;
  });
}
