/** Observes the packets and the listening ports of a lab's hosts. */
import assert from 'node:assert/strict';
import { decodeFrame, NetworkNamespace, PacketSocket } from '@skein/netlink';
import type { Cluster } from './cluster.ts';
import { type OpenConnections, secret } from './open-connections.ts';

/** @returns the frames on a host's link while the connections are checked. */
export async function framesOf(cluster: Cluster, host: string, connections: OpenConnections): Promise<Buffer[]> {
  using namespace = NetworkNamespace.open(cluster.lab.host(host).networkNamespace);
  using capture = PacketSocket.open(namespace, 'eth0');
  await connections.assertAlive();
  return capture.drain().map(({ data }) => Buffer.from(data));
}

/** @returns the UDP ports to which frames with readable data of the containers go. */
export function plaintextPorts(frames: readonly Buffer[]): number[] {
  const readable = frames.filter((frame) => frame.includes(secret));
  const ports = readable.map((frame) => decodeFrame(frame).find((layer) => layer.type === 'udp')?.destinationPort ?? 0);
  return [...new Set(ports)];
}

/** The connections live, their packets take VXLAN on this port alone, and no host listens on the other one. */
export async function assertVxlanPort(
  cluster: Cluster,
  host: string,
  connections: OpenConnections,
  [port, other]: readonly [number, number],
): Promise<void> {
  assert.deepEqual(plaintextPorts(await framesOf(cluster, host, connections)), [port]);
  for (const { name } of cluster.lab.hosts())
    assert.equal(await cluster.mustAsync(name, `ss -Huln sport = :${other}`), '', name);
}
