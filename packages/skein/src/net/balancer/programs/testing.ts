/** Traffic through the scene of the routing mesh, for the tests of the programs and of the flow cache. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import {
  Conntrack,
  type ConntrackEntry,
  connectTcpIn,
  type NetworkNamespace,
  RouteSocket,
  writeSysctl,
} from '@skein/netlink';
import { ignoring } from '../../../base/index.ts';
import { eventually } from '../../../base/testing.ts';
import type { PublishedEndpoint } from '../../discovery/types.ts';
import { attachedProgram } from '../../programs/index.ts';
import { hosts, publishedPort, type Scene, type SceneParts, scene, targetPort, taskAddress } from '../mesh/testing.ts';
import { greeting, type TestSegment } from '../testing.ts';

export const secondPort = publishedPort + 1;
export const tcpPorts = [publishedPort, secondPort].map(
  (port) => ({ protocol: 'tcp', targetPort, publishedPort: port, name: '' }) as const,
);
/** The record of a task that sees its clients. */
export const record: Partial<PublishedEndpoint> = { virtualIp: '', ingressPorts: tcpPorts, returnsToEntrance: true };
const answerMs = 30_000;

export const withTcpPorts = (options: SceneParts['options'] = {}): SceneParts => ({
  ingress: { ports: tcpPorts },
  options,
});

/** A scene whose task has only TCP ports, and answers at them. */
export async function tcpScene(name: string, options: SceneParts['options'] = {}): Promise<Scene & AsyncDisposable> {
  const all = await scene(name, withTcpPorts(options));
  // The uplink is a bridge here. If br_netfilter translated its packets, the flow cache would not see them arrive.
  ignoring(['ENOENT'], () => writeSysctl(all.segment.get('host'), 'net.bridge.bridge-nf-call-iptables', 0));
  run(all.segment.get('host'), 'ip link set docker_gwbridge type bridge nf_call_iptables 1');
  all.gossip.tell(taskAddress, record);
  await answers(all.segment, 'task ');
  return {
    ...all,
    [Symbol.asyncDispose]: async () => {
      await all.balancer[Symbol.asyncDispose]();
      await all.segment[Symbol.asyncDispose]();
    },
  };
}

/** Waits until a new connection gets a greeting that starts like this. */
export async function answers(segment: TestSegment, start: string): Promise<void> {
  const isHeard = async () => (await greeting(segment.get('outside'), hosts.asked, publishedPort)).startsWith(start);
  await eventually(`the port answers "${start}"`, isHeard);
}

/** Adds a task with a server on the other host, and publishes it. */
export async function addTask(
  { segment, balancer, gossip }: Scene,
  last: number,
  more: Partial<PublishedEndpoint> = {},
): Promise<string> {
  const [name, address, gatewayAddress] = [`t${last}`, `10.88.0.${last}`, `172.28.9.${last}`];
  await segment.serve(name, address, targetPort);
  segment.add(name, gatewayAddress, 'other-host', 'eth1', 'docker_gwbridge');
  const returnPath = { interfaceName: 'eth0', subnet: '10.88.0.0/24', gatewayAddress };
  const ingress = { address, ports: tcpPorts, returnPath };
  balancer.attach({ containerId: name, networkNamespace: segment.path(name), networks: [], ingress });
  gossip.tell(address, { ...record, ...more });
  return address;
}

export function run(namespace: NetworkNamespace, command: string): string {
  return execFileSync('nsenter', [`--net=${namespace.path}`, 'sh', '-ec', command], { encoding: 'utf8' });
}

/** The TCP connections that conntrack has for a client's port. */
export function tracked(namespace: NetworkNamespace, { port }: Conversation): ConntrackEntry[] {
  using conntrack = Conntrack.open(namespace);
  return conntrack.list().filter(({ protocol, original }) => protocol === 6 && original.sourcePort === port);
}

/** Opens a map of an attached program. */
export function mapAt(namespace: NetworkNamespace, link: string, program: string, name: string) {
  using route = RouteSocket.open(namespace);
  const index = route.links.get(link)?.index ?? 0;
  using found = attachedProgram({ namespace, index, direction: 'ingress' }, program);
  const maps = found?.maps() ?? [];
  for (const map of maps) if (map.spec.name !== name) map[Symbol.dispose]();
  return maps.find(({ spec }) => spec.name === name) ?? assert.fail(`${link} has no ${program} with ${name}`);
}

/** A connection to an echo server of `TestSegment`. */
export class Conversation implements Disposable {
  readonly socket: Socket;
  readonly greeting: string;
  readonly port: number | undefined;

  private constructor(socket: Socket, first: string) {
    this.socket = socket.setNoDelay();
    this.greeting = first;
    this.port = socket.localPort;
  }

  static async open(from: NetworkNamespace, port = publishedPort, address = hosts.asked): Promise<Conversation> {
    const socket = await connectTcpIn(from, { address, port, timeoutMs: answerMs });
    // `echo` reports it.
    socket.on('error', () => undefined);
    const [first] = await once(socket, 'data', { signal: AbortSignal.timeout(answerMs) }).catch((error: unknown) => {
      socket.destroy();
      throw error;
    });
    return new Conversation(socket, String(first));
  }

  /** Sends random bytes, and checks that the same return. */
  async echo(size = 100, times = 1): Promise<void> {
    for (let time = 0; time < times; time++) {
      const sent = randomBytes(size);
      assert.ok((await this.#exchange(sent)).equals(sent), 'the same bytes return');
    }
  }

  [Symbol.dispose](): void {
    this.socket.destroy();
  }

  #exchange(sent: Buffer): Promise<Buffer> {
    const { socket } = this;
    const { promise, resolve, reject } = Promise.withResolvers<Buffer>();
    const parts: Buffer[] = [];
    let missing = sent.length;
    const receive = (part: Buffer): void => {
      parts.push(part);
      missing -= part.length;
      if (missing <= 0) resolve(Buffer.concat(parts));
    };
    const fail = (): void => reject(socket.errored ?? new Error(`${missing} bytes have not returned to ${this.port}`));
    const timer = setTimeout(fail, answerMs);
    socket.on('data', receive).on('close', fail);
    if (socket.destroyed) fail();
    else socket.write(sent);
    return promise.finally(() => {
      clearTimeout(timer);
      socket.off('data', receive).off('close', fail);
    });
  }
}
