/** Nodes with real certificates that ask each other over loopback. */
import type { Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { NetTransport, type PeerInfo } from '@skein/gossip';
import { newObjectId, silentLogger } from '../../base/index.ts';
import {
  type CertificateAuthority,
  type CertificateRole,
  type Credentials,
  createCertificateRequest,
  createRootCa,
  signNodeCertificate,
} from '../../swarm/identity/index.ts';
import { announcementOf } from './announcement.ts';
import { Queries } from './queries.ts';

export const network = 'uvw';

export async function testCredentials(
  authority: CertificateAuthority,
  role: CertificateRole,
  organization: string,
  now = Date.now(),
): Promise<Credentials> {
  const { csr, key } = await createCertificateRequest();
  const nodeId = newObjectId();
  const certificate = await signNodeCertificate(authority, csr, { nodeId, organization, role }, 172_800, now);
  return { rootCa: authority.certificate, certificate, key, nodeId, organization, role, notBefore: now, notAfter: now };
}

/** Nodes on loopback addresses, whose gossip lists each other. */
export class Nodes {
  readonly #peers = new Map<string, PeerInfo>();
  readonly #wrong = new Map<string, string>();
  /** Node IDs that a manager's store has; undefined on workers. */
  members: readonly string[] | undefined;
  /** Node IDs of managers that were removed. */
  readonly removed = new Set<string>();
  readonly #context: TestContext;
  #port = 0;

  constructor(context: TestContext) {
    this.#context = context;
  }

  get port(): number {
    return this.#port;
  }

  /** Lets the gossip of all others consider `host` dead. */
  kill(host: string): void {
    const peer = this.#peers.get(host);
    if (peer !== undefined) this.#peers.set(host, { ...peer, state: 'failed' });
  }

  /** Lets the gossip of `host` have another address for `peer`. */
  misdirect(host: string, peer: string, address: string): void {
    this.#wrong.set(`${host} ${peer}`, `${address}:${this.#port}`);
  }

  async start(
    host: string,
    credentials: Credentials,
    networks: readonly string[] = [],
    dial?: (address: string) => Socket,
  ): Promise<Queries> {
    let accept: Queries['accept'] = (socket) => void socket.destroy();
    const transport = await NetTransport.open({ host, port: this.#port, acceptTls: (socket) => accept(socket) });
    // Gossip reads from each stream. The read fails if the test ends first.
    transport.onStream((stream) => void Promise.allSettled([stream.read()]).then(() => stream.destroy()));
    this.#port = transport.address.port;
    const queries = new Queries(silentLogger(), this.#port);
    accept = (socket) => queries.accept(socket);
    const { nodeId } = credentials;
    const meta = announcementOf(nodeId, `host-${host}`);
    this.#peers.set(host, {
      name: nodeId,
      address: `${host}:${this.#port}`,
      state: 'alive',
      networks,
      meta,
      returned: [],
    });
    const others = (): PeerInfo[] =>
      [...this.#peers]
        .filter(([each]) => each !== host)
        .map(([each, peer]) => ({ ...peer, address: this.#wrong.get(`${host} ${each}`) ?? peer.address }));
    const identity = { nodeId, credentials, onChange: () => () => true };
    const members = () => this.members?.map((id) => ({ id, address: '' }));
    const isManager = (id: string): boolean => !this.removed.has(id);
    queries.join({ identity, peers: others, members, isManager, ...(dial && { dial }) });
    queries.answer('who', async (request, caller) => {
      const about = caller.mayAskAbout(network);
      return { request, caller: caller.nodeId, manager: caller.manager, about };
    });
    this.#context.after(async () => {
      queries[Symbol.dispose]();
      await transport.close();
    });
    return queries;
  }
}

/** Starts a node for each role in one new swarm, at 127.0.0.`first` and the following addresses. */
export async function startSwarm<const Roles extends readonly CertificateRole[]>(
  context: TestContext,
  first: number,
  roles: Roles,
): Promise<{ [Position in keyof Roles]: TestNode }> {
  const [authority, swarm, nodes] = [await createRootCa(Date.now()), newObjectId(), new Nodes(context)];
  const started: TestNode[] = [];
  for (const role of roles) {
    const credentials = await testCredentials(authority, role, swarm);
    const queries = await nodes.start(`127.0.0.${first + started.length}`, credentials);
    started.push({ nodeId: credentials.nodeId, queries });
  }
  return started as { [Position in keyof Roles]: TestNode };
}

export interface TestNode {
  readonly nodeId: string;
  readonly queries: Queries;
}
