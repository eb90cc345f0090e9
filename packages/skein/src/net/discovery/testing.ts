/** For tests: a DNS service between the namespaces of a host and a container. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdirSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { NetworkNamespace, udpClientIn } from '@skein/netlink';
import packet from 'dns-packet';
import { silentLogger } from '../../base/index.ts';
import { createDiscovery, type DiscoveryOptions } from './discovery.ts';
import { HostServers } from './name-server/host-servers.ts';
import type { Discovery, PublishedEndpoint, Resolver } from './types.ts';

export const network = { id: 'n'.repeat(25), name: 'uber-net' };
export const folder = `/run/skein-test-${process.pid}`;

/** The types of dns-packet lack the name of the response code. */
export type Decoded = packet.DecodedPacket & { rcode: string };

type Options = Partial<DiscoveryOptions> & { readonly forwardTimeoutMs?: number };

/** @returns a DNS service whose name server runs in this process, and ends with it. */
export function localDiscovery(host: NetworkNamespace, options: Options = {}): Discovery {
  const logger = silentLogger();
  const nameServer = new HostServers({ logger, host, forwardTimeoutMs: options.forwardTimeoutMs });
  const discovery = createDiscovery({ logger, nameServer, ...options });
  const dispose = discovery[Symbol.asyncDispose].bind(discovery);
  discovery[Symbol.asyncDispose] = async () => {
    await dispose();
    nameServer[Symbol.dispose]();
  };
  return discovery;
}

/** Two namespaces that act as a host and a container, and a DNS service. */
export class Names implements AsyncDisposable {
  readonly host: NetworkNamespace;
  readonly container: NetworkNamespace;
  readonly discovery: Discovery;
  readonly #folder: string;

  constructor(name: string, options: Options = {}) {
    this.#folder = `${folder}/${name}`;
    this.host = NetworkNamespace.create(`${this.#folder}/host`, { loopback: true });
    this.container = NetworkNamespace.create(`${this.#folder}/container`, { loopback: true });
    this.discovery = localDiscovery(this.host, { auditIntervalMs: 20, forwardTimeoutMs: 200, ...options });
  }

  resolver(changes: Partial<Resolver> = {}): Resolver {
    const { path } = this.container;
    return {
      containerId: 'c1',
      networkNamespace: path,
      networks: [network],
      upstream: [],
      internalOnly: false,
      ...changes,
    };
  }

  async ask(type: string, name: string, additionals: object[] = []): Promise<Decoded> {
    const client = await udpClientIn(this.container, { address: '127.0.0.11', port: 53 });
    try {
      const answer = once(client, 'message', { signal: AbortSignal.timeout(3000) });
      client.send(question(type, name, additionals));
      const [message] = await answer;
      return packet.decode(message) as Decoded;
    } finally {
      client.close();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.discovery[Symbol.asyncDispose]();
    for (const namespace of [this.host, this.container]) {
      namespace[Symbol.dispose]();
      NetworkNamespace.delete(namespace.path);
    }
    rmSync(this.#folder, { recursive: true, force: true });
    if (readdirSync(folder).length === 0) rmSync(folder, { recursive: true, force: true });
  }
}

export function question(type: string, name: string, additionals: object[] = [], id = 7): Buffer {
  return packet.encode({
    type: 'query',
    id,
    flags: packet.RECURSION_DESIRED,
    questions: [{ type: type as packet.RecordType, name }],
    additionals: additionals as packet.Answer[],
  });
}

export function endpoint(number: number, changes: Partial<PublishedEndpoint> = {}): PublishedEndpoint {
  return {
    id: String(number).padStart(64, '0'),
    networkId: network.id,
    name: `test.${number}.task${number}`,
    serviceName: 'test',
    serviceId: 'service',
    virtualIp: '',
    endpointIp: `10.0.1.${number}`,
    ingressPorts: [],
    aliases: [],
    taskAliases: [],
    ...changes,
  };
}

export const data = ({ answers }: packet.Packet): string[] =>
  (answers ?? []).map((answer) => ('data' in answer ? String(answer.data) : '')).sort();

/** Waits until `condition` holds, at most five seconds. */
export async function within(condition: () => Promise<boolean>): Promise<void> {
  for (let tries = 0; tries < 100; tries++) {
    if (await condition()) return;
    await sleep(50);
  }
  assert.fail('the condition was not met within 5 s');
}
