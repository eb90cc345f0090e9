/** TUN and TAP devices, whose packets a program reads and writes (linux/Documentation/networking/tuntap.rst). */
import { openSync } from 'node:fs';
import { closeOnError, ioctl } from './kernel/libc.ts';
import type { NetworkNamespace } from './namespace.ts';

/** linux/if_tun.h */
const TUNSETIFF = 0x400454ca;
const IFF_TUN = 0x0001;
const IFF_TAP = 0x0002;
const IFF_NO_PI = 0x1000;
/** struct ifreq: the name, then the flags. */
const IFNAMSIZ = 16;
const requestSize = 40;

/**
 * Creates a TUN device, which exists until the descriptor is closed. Each read or write is one IP packet.
 * @returns the descriptor. The caller closes it.
 */
export function openTun(namespace: NetworkNamespace, name: string): number {
  return open(namespace, name, 'TUN');
}

/** Like `openTun`, but each read or write is one Ethernet frame. The kernel splits large segments, and fills in checksums. */
export function openTap(namespace: NetworkNamespace, name: string): number {
  return open(namespace, name, 'TAP');
}

function open(namespace: NetworkNamespace, name: string, kind: 'TUN' | 'TAP'): number {
  const descriptor = namespace.run(() => openSync('/dev/net/tun', 'r+'));
  const request = Buffer.alloc(requestSize);
  request.write(name, 0, IFNAMSIZ - 1);
  request.writeUInt16LE((kind === 'TUN' ? IFF_TUN : IFF_TAP) | IFF_NO_PI, IFNAMSIZ);
  return closeOnError(descriptor, () => {
    ioctl(descriptor, TUNSETIFF, request, `create the ${kind} device ${name}`);
    return descriptor;
  });
}
