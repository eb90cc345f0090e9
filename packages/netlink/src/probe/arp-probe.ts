/** Asks a link whether another machine has an IPv4 address (RFC 5227 section 2.1.1). Probes change no neighbour table. */
import { closeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasCode } from '../errors.ts';
import { parseAddress } from '../ip.ts';
import { AF_PACKET, MSG_DONTWAIT, SOCK_CLOEXEC, SOCK_NONBLOCK, SOCK_RAW } from '../kernel/constants.ts';
import { bind, receive, send, socket } from '../kernel/libc.ts';
import { packetAddress } from '../kernel/sockaddr.ts';
import type { NetworkNamespace } from '../namespace.ts';

/** linux/if_ether.h */
const ETH_P_ARP = 0x0806;
/** RFC 826: the type of the frame; Ethernet and IPv4 with the lengths of their addresses; "request". */
const REQUEST = Buffer.from('0806' + '0001' + '0800' + '06' + '04' + '0001', 'hex');
/** Offsets in the frame. */
const [SENDER_MAC, SENDER_IP, TARGET_MAC] = [22, 28, 32];
const FRAME_SIZE = 42;
const MAC_SIZE = 6;
/** Frames that are read, so that a flood cannot block the caller. */
const MAX_FRAMES = 4096;

/** @returns the MAC addresses that claim `address` within `waitMs`. Other links of this host may be among them. */
export async function probeArp(
  namespace: NetworkNamespace,
  link: { readonly index: number; readonly mac: string },
  address: string,
  waitMs: number,
): Promise<string[]> {
  const [mac, wanted] = [Buffer.from(link.mac.replaceAll(':', ''), 'hex'), parseAddress(address)];
  const fd = namespace.run(() => socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  const found = new Set<string>();
  try {
    bind(fd, packetAddress(link.index, ETH_P_ARP), `probe ${address} with ARP`);
    // The sender's IP address and the target's MAC address are zero.
    send(fd, Buffer.concat([Buffer.alloc(MAC_SIZE, 0xff), mac, REQUEST, mac, Buffer.alloc(4 + MAC_SIZE), wanted]));
    await sleep(waitMs);
    const frame = Buffer.alloc(FRAME_SIZE);
    for (let count = 0; count < MAX_FRAMES; count++) {
      if (receive(fd, frame, MSG_DONTWAIT) < FRAME_SIZE || !frame.subarray(SENDER_IP, TARGET_MAC).equals(wanted))
        continue;
      found.add(frame.toString('hex', SENDER_MAC, SENDER_IP).replace(/..(?!$)/g, '$&:'));
    }
  } catch (error) {
    // All frames are read, or the link carries none.
    if (!hasCode(error, 'EAGAIN', 'ENETDOWN', 'ENOBUFS', 'ENXIO')) throw error;
  } finally {
    closeSync(fd);
  }
  return [...found];
}
