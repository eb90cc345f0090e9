/** Asks another host's kernel on the gossip's port, without the gossip: that ends with the daemon. */
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { dialTcpIn, NetworkNamespace } from '@skein/netlink';
import type { Probe } from '../../base/network/isolation.ts';
import { isInWireguard } from '../../net/overlay/vxlan/ends.ts';
import { wireguardNamespaceNames } from '../../net/overlay/wireguard/underlay.ts';

const port = 7946;
/** TCP repeats a lost SYN after a second. */
const timeoutMs = 1_500;
const refusals = ['ECONNREFUSED', 'ECONNRESET'];
const silences = ['EHOSTUNREACH', 'ENETUNREACH', 'EHOSTDOWN', 'ETIMEDOUT'];

export const hostProbe =
  (execRoot: string): Probe =>
  async (address) => {
    if (!isInWireguard({ vtep: address })) return await answerOn(connect({ host: address, port }));
    const paths = wireguardNamespaceNames.map((name) => join(execRoot, 'netns', name));
    const tunnels = paths.filter((path) => NetworkNamespace.exists(path));
    if (tunnels.length === 0) throw new Error(`this host has no tunnel to ${address}`);
    const ask = async (path: string): Promise<boolean> => {
      using namespace = NetworkNamespace.open(path);
      return await answerOn(dialTcpIn(namespace, { address, port }));
    };
    return (await Promise.all(tunnels.map(ask))).includes(true);
  };

function answerOn(socket: Socket): Promise<boolean> {
  const { promise, resolve, reject } = Promise.withResolvers<boolean>();
  // After a pause of this process, the answer may be waiting behind the timer.
  const timer = setTimeout(() => setImmediate(resolve, false), timeoutMs);
  socket.once('connect', () => resolve(true));
  socket.on('error', (error: NodeJS.ErrnoException) => {
    const code = error.code ?? '';
    if (refusals.includes(code) || silences.includes(code)) resolve(refusals.includes(code));
    else reject(error);
  });
  return promise.finally(() => {
    clearTimeout(timer);
    socket.destroy();
  });
}
