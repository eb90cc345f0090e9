import { once } from 'node:events';
import { isIPv6 } from 'node:net';
import type { Random } from '../runtime/index.ts';
import type { SocketFactory } from '../transport/index.ts';
import { type Address, encodePacket, type Keyring, toPart } from '../wire/index.ts';

/** Without a name and a source, any node answers it to the sender's port. */
const ping = { seqNo: 1, node: '', sourceAddr: new Uint8Array(0), sourcePort: 0, sourceNode: '' };

/**
 * Pings a node from a new port. Between their own ports, two nodes that ping each other get through stateful firewalls,
 * but only while they keep doing so. @param timeout in ms.
 */
export async function answersNewPort(
  { sockets, keyring, random }: { sockets: SocketFactory; keyring: Keyring; random: Random },
  ownHost: string,
  to: Address,
  timeout: number,
): Promise<boolean> {
  const anyHost = isIPv6(to.host) ? '::' : '0.0.0.0';
  await using socket = await sockets.bindUdp({
    host: isIPv6(ownHost) === isIPv6(to.host) ? ownHost : anyHost,
    port: 0,
  });
  const answer = once(socket, 'message', { signal: AbortSignal.timeout(timeout) });
  socket.send(encodePacket([toPart({ type: 'ping', body: ping })], keyring, random), to.port, to.host);
  return await answer.then(
    () => true,
    () => false,
  );
}
